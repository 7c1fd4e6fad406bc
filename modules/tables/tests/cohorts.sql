-- For postgres_test.py: made-up tables, and queries as analysts write them for PostgreSQL.
CREATE SCHEMA a;
CREATE TABLE person AS SELECT i AS id, (ARRAY['f', 'm'])[1 + i % 2] AS sex, date '1940-02-29' + i * 431 AS born,
  nullif(i % 3, 2) = 1 AS smoker, false AS withdrawn, 50 + i AS kg, lpad((i * 37)::text, 5, '0') AS zip
  FROM generate_series(1, 40) i;
CREATE TABLE visit AS SELECT i AS visit_id, 1 + i % 37 AS id, date '2019-06-01' + i * 97 % 701 AS day, i % 11 AS stay,
  (ARRAY['250.10', '250.1', '401.9', '428.0'])[1 + i % 4] AS icd9, nullif(i % 3, 0)::text AS discharge, i % 5 = 0 AS urgent,
  (date '2019-12-30' + i % 5)::timestamp AS seen FROM generate_series(1, 200) i;
CREATE TABLE lab AS SELECT i AS lab_id, 1 + i % 31 AS id, (ARRAY['NA', 'K', 'CREA', NULL])[1 + i % 4] AS test,
  0.8 + i * 7 % 13 * 0.1 AS value, CASE WHEN i % 9 > 0 THEN timestamp '2020-01-01' + i * interval '19 hours' END AS taken,
  CASE WHEN i % 8 = 0 THEN '<5' ELSE i::text END AS raw FROM generate_series(1, 300) i;
CREATE TABLE death (id int, died date, cause text);

WITH f AS (SELECT id, min(day) AS start, max(day) AS stop FROM visit GROUP BY id) SELECT id, stop - start AS days FROM f;

WITH f AS (SELECT id, min(day) AS start FROM visit GROUP BY id)
SELECT id, count(*) AS n FROM f JOIN visit USING (id) WHERE day <= start + 190 GROUP BY id

WITH v AS (SELECT id, urgent AS emergency FROM visit) SELECT id, bool_or(emergency) AS ever, sum(emergency::int) AS n FROM v GROUP BY id

SELECT id, value FROM (SELECT *, row_number() OVER (PARTITION BY id ORDER BY taken) AS k FROM lab) x WHERE k = 1

SELECT DISTINCT ON (id) id, value FROM lab ORDER BY id, taken DESC, lab_id

SELECT id, avg(value) FILTER (WHERE test = 'NA') AS sodium, count(test) AS n FROM lab GROUP BY id

WITH d AS (SELECT id, icd9 AS code FROM visit) SELECT id FROM d WHERE code = '250.10'

SELECT id, left(icd9, 3) AS chapter FROM visit WHERE icd9 LIKE '%0' AND coalesce(discharge, '0') = '1'

SELECT id, seen FROM visit WHERE seen >= '2020-01-01 00:00:00'

SELECT a.id, b.lab_id FROM lab a JOIN lab b ON a.id = b.id AND b.taken BETWEEN a.taken AND a.taken + interval '6 months'
WHERE b.value - a.value >= 0.1

SELECT id, percentile_cont(0.5) WITHIN GROUP (ORDER BY value) AS median, stddev(value) AS sd FROM lab GROUP BY id

SELECT id, extract(year FROM age(day, born)) AS age, (day - born) / 365.25 AS years FROM visit JOIN person USING (id)

SELECT id, coalesce(lead(day) OVER (PARTITION BY id ORDER BY day) - (day + stay) <= 90, false) AS readmitted FROM visit

SELECT id, coalesce(died, '2022-01-01') - born AS days, extract(year FROM died) AS year, cause LIKE 'I%' AS cardiac
FROM person LEFT JOIN death USING (id) WHERE NOT withdrawn

SELECT id, sex, zip FROM person p WHERE smoker IS NOT TRUE AND NOT EXISTS (SELECT * FROM lab l WHERE l.id = p.id AND value > 1.9)

SELECT id, k, least(stay, k + 3) AS stop FROM visit, LATERAL generate_series(0, stay, 3) AS g(k)

SELECT date_trunc('month', taken)::date AS month, extract(epoch FROM max(taken) - min(taken)) / 3600 AS hours FROM lab GROUP BY 1

SELECT id FROM visit WHERE icd9 ~ '^4' AND urgent EXCEPT SELECT id FROM person WHERE sex = 'f' AND zip > '009'

SELECT id, CASE WHEN raw ~ '^\d+$' THEN raw::int END AS crp FROM lab

SELECT id, string_agg(DISTINCT test, 'é;' ORDER BY test) AS tests, 100.0 * count(taken) / count(*) AS dated FROM lab GROUP BY id; -- Done.

-- Error: line 3: both sides of / are integers
SELECT id,
  kg / 10 * 10 AS band FROM person

-- Error: NUMERIC
SELECT round(avg(value)::numeric, 5) AS mean FROM lab

-- Error: FLOAT
SELECT kg::float / 7 AS x FROM person

-- Error: SIMILAR TO
SELECT id FROM visit WHERE icd9 SIMILAR TO '(250|401)%'

-- Error: INTERVAL
SELECT id, max(taken) - min(taken) AS span FROM lab GROUP BY id

-- Error: mixes numbers
SELECT max(raw) AS highest FROM lab

SELECT icd9, count(*) AS n FROM visit GROUP BY icd9

-- Error: spells this number
SELECT floor(kg / 10.0) * 10 || 's' AS band FROM person

SELECT value / 0.8 >= 1.5 AS injury, floor(value / 0.1) AS band, round(value / 4, 2) AS part, round(id, -1) AS ten FROM lab WHERE value <> '1'

SELECT id FROM person WHERE smoker = '1' AND withdrawn = '0'

-- Error: compared with a text
SELECT max(value) AS highest FROM lab WHERE value <> '0.80'

-- Error: compared with a text
SELECT id FROM visit WHERE discharge BETWEEN '10' AND '3'

-- Error: rounds halves
SELECT half::int AS half FROM (SELECT kg / 2.0 AS half FROM person) p

-- Error: NaN
SELECT regr_slope(kg, id) > 0 AS rising FROM person GROUP BY id

SELECT nullif(regr_slope(kg, id), 'NaN') > 0 AS rising, (floor(avg(kg) / 10) * 10)::int || 's' AS band FROM person GROUP BY id % 30

-- Error: write a date
SELECT id FROM visit WHERE day > '20200101'

-- Error: does not shorten
SELECT seen::varchar(10) AS day FROM visit

-- Error: rows with NULL
SELECT id FROM lab WHERE (test, taken) IS NOT NULL

-- Error: is a condition
SELECT regexp_matches(test, 'K') AS found FROM lab

-- Error: lose their fraction
SELECT extract(second FROM taken) AS s FROM lab

-- Error: position from 1
SELECT substring(zip, -2, 5) AS tail FROM person

-- Error: position from 1
SELECT substring(icd9 FROM '25') AS chapter FROM visit

-- Error: zone would be dropped
SELECT id FROM lab WHERE taken > '2020-01-03 00:30:00+01'
