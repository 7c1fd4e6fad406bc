#!/usr/bin/python3
"""`parley serve`, `invite`, `join` and `pin`, including the commands of docs/consortium.md.

usage: consortium_test.py BIN_DIR
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import re
import socket
import ssl
import sys
import unittest

import grpc  # type: ignore[import]

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from consortium import ConsortiumCase  # noqa: E402
from manual import TOP, Page  # noqa: E402
from service import Service  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SITES = ("north", "south", "east", "west")
FIT = 'parley fit "died ~ age" --family binomial'
GOSSIP = """
model { logistic {} }
data { prepare { auto {} } partition { parts: 2 } }
local { sgd { batch_size: 32 steps: 1 } step_size { initial: 0.1 } }
gossip { topology { ring {} } }
stop { rounds: 3 }
"""


class ConsortiumTest(ConsortiumCase):
    bin = BIN

    def approve(self, name: str) -> str:
        for site in SITES:
            wait_until(lambda: name in self.call(f"parley approve --dir {site}"), "the request")
            shown = self.call(f"parley approve --dir {site} {name} --yes")
        return shown

    def test_the_manual_reaches_a_secure_fit_and_pins_the_keys(self) -> None:
        page = Page("docs/consortium.md")
        serve, invite, join, analyse, train, pin, restart = (
            block.commands() for block in page.blocks if "by" in block.marks)
        coordinator = self.serve(*serve)
        lines = dict((name, line) for command in invite for line, name in
                     re.findall(r"^(parley://(\w+)@\S+)$", self.call(command), re.M))

        def pasted(command: str) -> str:
            return re.sub(r"parley://(\w+)@…", lambda found: lines[found[1]], command)

        sites = [self.site(pasted(command)) for command in join]
        printed = [self.call(pasted(command)) for command in analyse]
        self.assertIn(page.block("term").text, printed[-1])
        for name in SITES:
            self.assertIn(name, printed[1])
        self.assertRegex(self.call("parley ls"), r"fit-1 +finished")
        self.assertRegex(self.call("parley ls hub"), r"fit-1 +finished")
        self.assertEqual([entry["name"] for entry in self.audit("enrolled")], [*SITES, "alice"])
        self.assertEqual([entry["name"] for entry in self.audit("submitted")], ["alice"])
        link = (self.folder / "west/page-link").read_text().strip()
        self.assertNotIn(link, self.log.read_text())
        wait_until((self.folder / "north/results/fit-1.safetensors").exists, "the final model")
        (self.folder / "ours.textproto").write_text(page.block("# ours").text)
        for command in train:
            self.call(command)

        # No key has left its site, and no secret is in a file, a log or a running command.
        self.assertEqual({path.name for path in self.folder.glob("hub/**/*.key")},
                         {"ca.key", "hub.example.key"})
        places = [*(path for path in self.folder.rglob("*") if path.is_file()),
                  *(pathlib.Path(f"/proc/{site.pid}/cmdline") for site in sites)]
        for path in places:
            with contextlib.suppress(FileNotFoundError):  # The coordinator is still running.
                for line in lines.values():
                    self.assertNotIn(line[-32:].encode(), path.read_bytes(), path)
        for private in ("hub", "hub/tokens", "north", "north/member.key", ".config/parley"):
            self.assertEqual((self.folder / private).stat().st_mode & 0o077, 0, private)

        # Pinning leaves the site file alone, and can be repeated.
        site_file = self.folder / "north/site.textproto"
        own = site_file.read_text() + "secure_sum { min_other_sites: 3 }  # ours\n"
        # A relative path is resolved beside the link, and not beside its target.
        own += 'dataset { name: "raw" data: "csv:../south.csv" hidden: true }\n'
        site_file = site_file.rename(self.folder / "linked.textproto")
        (self.folder / "north/site.textproto").symlink_to(site_file)
        site_file.write_text(own)
        listed = self.call(*pin)
        self.assertEqual(self.call("parley pin west"), listed)
        self.assertIn("differs", self.call("parley pin north --digest 00", code=1))
        digest = re.findall(r"^digest (\w+)", listed, re.M)[0]
        for name in ("north", "north", "west"):
            self.call(f"parley pin {name} --digest {digest}")
        self.assertEqual((self.folder / "north/pins.textproto").read_text().count("sha256:"), 3)
        self.assertEqual(site_file.read_text(), own)
        self.call("parley pin west --remove")
        self.assertFalse((self.folder / "west/pins.textproto").exists())

        self.stop(sites[0])
        self.stop(coordinator)
        self.assertIn("parley serve", self.call("parley watch hub", code=1))
        self.start(restart[0], "live at")
        self.site(restart[1])
        # The runs before the pinning may have had other sites.
        fit = self.start(f"{FIT} --min-sites 4", "waiting for approval")
        self.assertIn("not recorded", self.call("parley approve --dir north fit-2 --yes"))
        self.assertEqual(fit.wait(120), 0)
        self.site(f"parley join {self.invite('invented')} --data csv:west.csv")
        self.assertIn("not pinned", self.call(f"{FIT} --secure-sum --min-sites 5", code=1))

    def test_the_other_tutorials_follow_on_the_same_coordinator(self) -> None:
        self.serve()
        study, consortium = Page("docs/hospital-study.md"), Page("docs/consortium.md")
        for name in SITES:
            (self.folder / f"{name}.textproto").write_text(
                study.block("# north").text.replace("north", name))
            self.site(f"parley join {self.invite(name)} --site-file {name}.textproto")
        self.call(f"parley join {self.invite('alice --role analyst')}")

        for block in (study.block("# hazards"), study.block("# plan"), consortium.block("# ours")):
            (self.folder / str(block.file_name())).write_text(block.text)
        first, *rest = (command.replace("localhost:7070", self.address)
                        for block in study.blocks if block.language == "sh"
                        for command in block.commands() if "--study" in command)
        described = self.start(first, "approval of the study's plan")
        self.approve("treatment")
        self.assertEqual(described.wait(300), 0)
        printed = [self.call(command) for command in rest]
        self.assertIn(study.block("Cox regression").text.split("...\n")[1], printed[0])
        self.assertRegex(printed[-1], r"(?m)^without west +0\.\d+")
        self.call("parley report --run describe-1")
        submit = ("parley submit ours.textproto --watch "
                  "--set stop.rounds=2 --study plan.textproto --set study.analyses[0]=TRAINING")
        amended = self.start(submit, "approval of the study's plan")
        self.assertIn("Analyses, added: gradient training", self.approve("treatment"))
        self.assertEqual(amended.wait(300), 0)
        self.call("parley model export --run ours-1 ours.npz")

        # A run may start from the queue's models, but can read nothing else outside hub/data.
        hub = self.folder / "hub"
        self.call(f"{submit} --set start.file={hub}/runs/ours-1/best.safetensors")
        self.assertIn("using the input columns of the model", (hub / "runs/ours-2/log").read_text()
                      + (self.folder / "1.log").read_text())
        for field, path in (("start.file", "certs/ca.key"), ("start.file", "runs/ours-1/log"),
                            ("start.run", "certs"), ("data.test.text.path", "runs/ours-1"),
                            ("data.test.text.path", "runs/ours-1/run.textproto")):
            self.assertIn("--data-root", self.call(f"{submit} --set {field}={hub}/{path}", code=2))
        self.call("parley approve --dir west treatment --withdraw")
        self.call("parley approve --dir west treatment --reject")
        self.assertIn("rejected the study's plan",
                      self.call(f"{rest[0]} --set study.analyses[0]=TRAINING", code=1))
        record = list(map(json.loads, self.call("parley record --dir west --json").splitlines()))
        self.assertCountEqual([row["question"].split()[-1] for row in record
                               if row["run"] == "treatment"],
                              ["ask.", "ask.", "withdrawn.", "rejected."])
        fits = [row for row in record if row["run"].startswith("fit-") and not row["held"]]
        self.assertTrue(fits[0]["within_plan"] and fits[-1]["rejected_by"], fits)
        os.mkfifo(self.folder / "rows")
        self.assertIn("is a pipe", self.call("parley join west --data csv:rows", code=2))

    def test_an_invitation_grants_its_name_and_role_once(self) -> None:
        self.serve()
        replaced, line = self.invite("north"), self.invite("north")
        self.assertIn("replaced", self.call(f"parley join {replaced} --no-start", code=1))
        # Mistakes do not use the invitation up.
        for wrong, why in ((f"{line[:-1]} --no-start", "incomplete"), (line, "--data"),
                           (f"{line} --data north.csv", "csv:"), ("nowhere", "neither")):
            said = self.call(f"parley join {wrong}", code=2)
            self.assertIn(why, said)
            self.assertNotIn(line[-32:-1], said)
        other = re.sub("/[0-9a-f]{64}/", f"/{'0' * 64}/", line)
        self.assertIn("authority", self.call(f"parley join {other} --no-start", code=1))
        renamed = line.replace("north@", "south@")
        self.assertIn("unknown", self.call(f"parley join {renamed} --no-start", code=1))
        self.assertEqual(self.audit("enrolled"), [])

        # The line's role is only a hint.
        self.call("parley join - --dir north", stdin=line.replace("/site/", "/operator/"))
        self.assertIn("role client", self.audit("enrolled")[0]["reason"])
        self.assertIn("only site", self.call("parley ls", code=1, PARLEY_HOME="north"))
        self.assertIn("already been used", self.call(f"parley join {line} --dir b --no-start", 1))
        self.assertIn("revoke", self.call("parley invite north --dir hub", code=1))
        self.call("parley invite hub.example --dir hub", code=1)
        self.call("parley invite ../x --dir hub", code=2)

        # The same site may repeat its command after a failed check or a lost reply.
        self.assertIn("FAILED", self.call(f"parley join {line} --data csv:absent.csv", code=1))
        (self.folder / "north/member.kit").unlink()
        self.call("parley join --dir north --data csv:north.csv --no-start", PARLEY_INVITATION=line)
        self.assertEqual(len(self.audit("enrolled")), 1)
        self.assertIn("belongs to north",
                      self.call(f"parley join {self.invite('east')} --dir north", code=1))

        # A data set does not silently leave the remembered --data on offer.
        (self.folder / "own.textproto").write_text('dataset { name: "a" data: "csv:north.csv" }')
        self.assertIn("only as a data set",
                      self.call("parley join north --site-file own.textproto --no-start"))
        self.assertNotIn("--data none", self.call("parley join north --data none --no-start"))

        # Revoking ends a site's connection, and it returns with a new key.
        site = self.site("parley join north")
        self.call("parley certs revoke north --dir hub/certs")
        self.assertEqual(site.wait(120), 1)
        self.assertIn("revoked", self.call(f"parley join {self.invite('north')} --no-start"))
        self.assertEqual(len({entry["reason"].split()[3] for entry in self.audit("enrolled")}), 2)

        withdrawn = self.invite("bob --role analyst")
        self.call("parley certs revoke bob --dir hub/certs")
        self.assertIn("withdrawn", self.call(f"parley join {withdrawn}", code=1))
        self.call(f"parley join {self.invite('bob --role viewer')}")
        self.call("parley ls")
        self.assertIn("only viewer", self.call(f"{FIT} --min-sites 1", code=1))

    def test_a_caller_without_a_certificate_can_only_enrol_and_not_often(self) -> None:
        self.serve()
        line = self.invite("north")
        roots = (self.folder / "hub/certs/ca.pem").read_bytes()
        # Python verifies the server name, so the certificate needs the one of enrolments.
        marked = "parley-enrol-v1.hub.example"
        self.call(f"parley certs renew hub.example --san {marked} --reuse-key --dir hub/certs")

        def status(name: str, method: str) -> grpc.StatusCode:
            with grpc.secure_channel(f"127.0.0.1:{self.port}", grpc.ssl_channel_credentials(roots),
                                     [("grpc.ssl_target_name_override", name),
                                      ("grpc.enable_http_proxy", 0)]) as channel:
                with self.assertRaises(grpc.RpcError) as raised:
                    channel.unary_unary(method)(b"", timeout=60)
            return raised.exception.code()

        enrol = "/parley.v1.Enrolment/Enrol"
        for method in ("/parley.v1.Admin/ListRuns", "/parley.v1.Coordinator/Session",
                       "/parley.v1.Members/ListSiteKeys", "/grpc.health.v1.Health/Check",
                       "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"):
            self.assertEqual(status(marked, method), grpc.StatusCode.UNIMPLEMENTED, method)
        for method in (enrol, "/parley.v1.Admin/ListRuns"):
            self.assertEqual(status("hub.example", method), grpc.StatusCode.UNAVAILABLE)
        for _ in range(10):
            self.assertEqual(status(marked, enrol), grpc.StatusCode.PERMISSION_DENIED)
        self.assertIn("too many", self.call(f"parley join {line} --no-start", code=1))
        refusals = [entry for entry in self.audit("refused") if "enrolment" in entry["reason"]]
        self.assertEqual(len(refusals), 11)
        self.assertTrue(all(entry["address"].startswith("127.0.0.1:") for entry in refusals))

    def test_certificates_renew_themselves(self) -> None:
        self.stop(self.serve())
        self.call("parley certs renew hub.example --valid 24s --reuse-key --dir hub/certs")
        self.serve()

        def presented() -> object:
            context = ssl.create_default_context(cafile=self.folder / "hub/certs/ca.pem")
            with socket.create_connection(("127.0.0.1", self.port)) as plain:
                with context.wrap_socket(plain, server_hostname="hub.example") as secured:
                    return secured.getpeercert(binary_form=True)

        first = presented()
        self.site(f"parley join {self.invite('north --valid 24s')} --data csv:north.csv")
        self.call(f"parley join {self.invite('alice --role analyst --valid 24s')}")
        kits = {path: path.read_text() for path in self.folder.rglob("member.kit")}
        keys = {path: path.read_text() for path in self.folder.rglob("*.key")}
        wait_until(lambda: self.call("parley ls") and all(
            path.read_text() != text for path, text in kits.items()), "new kits", logs=self.folder)
        self.assertEqual({entry["name"] for entry in self.audit("renewed")}, {"north", "alice"})
        wait_until(lambda: presented() != first, "a new certificate", logs=self.folder)
        self.assertEqual({path: path.read_text() for path in keys}, keys)
        self.call(FIT)

        # A new authority and its revocations reach the site too.
        self.call("parley certs renew ca --dir hub/certs")
        wait_for_text(self.folder / "north/member.kit",
                      (self.folder / "hub/certs/ca.pem").read_text())
        self.assertEqual((self.folder / "north/member.crl").read_text(),
                         (self.folder / "hub/certs/crl.pem").read_text())
        self.call(f"parley join {self.invite('bob --role analyst')} --dir bob")

    def test_a_device_refreshes_its_kit_daily_or_to_renew_it(self) -> None:
        self.serve()
        for name, valid in (("north", "30d"), ("south", "24s")):
            self.call(f"parley join {self.invite(f'{name} --valid {valid}')} --data csv:north.csv"
                      " --no-start")

        def check_in(name: str) -> str:
            self.call(f"parley-client --once --kit {name}/member.kit --state {name}/device")
            return (self.folder / name / "member.kit").read_text()

        first = check_in("south")
        wait_until(lambda: check_in("south") != first, "a new kit", logs=self.folder)
        first = check_in("north")
        self.call("parley certs renew ca --dir hub/certs")
        record = self.folder / "north/device/check-in.json"
        # This is the next check-in on the same day, unless the device's midnight has just passed.
        self.assertEqual(check_in("north"), first)
        record.write_text('{"left_unix_ms": 1, "absence_ms": 0, "longest_ms": 0}')
        self.assertIn((self.folder / "hub/certs/ca.pem").read_text(), check_in("north"))

    def test_an_existing_kit_gossips_with_a_site_that_has_joined(self) -> None:
        for words in ("init", "add hub.example --role coordinator", "add south",
                      f"kit south --address {self.address}"):
            self.call(f"parley certs {words} --dir hub/certs")
        self.serve()
        self.site("parley-client --kit hub/certs/south.kit --data csv:south.csv,target=died")
        self.site(f"parley join {self.invite('north')} --data csv:north.csv,target=died")
        (self.folder / "ring.textproto").write_text(GOSSIP)
        self.assertIn("finished", self.call("parley submit ring.textproto hub --watch"))

        # A lost authority is not replaced by one that nobody trusts.
        (self.folder / "hub/certs").rename(self.folder / "moved")
        self.assertIn("backup", self.call("parley serve hub", code=1))

    def test_the_services_serve_and_join(self) -> None:
        (self.folder / "etc/parley").mkdir(parents=True)

        def service(unit: str, instance: str, name: str, text: str) -> Service:
            (self.folder / f"etc/parley/{name}.conf").write_text(text)
            made = Service(TOP / "packaging/systemd" / unit, instance, self.folder, BIN)
            made.start()
            self.addCleanup(made.close)
            return made

        hub = service("parley-coordinator.service", "", "coordinator",
                      f'FLAGS="--address 127.0.0.1:{self.port} --http 127.0.0.1:0"\n')
        line = self.call(f"parley invite north --dir {hub.folder}").splitlines()[0]
        site = service("parley-site@.service", "north", "site-north",
                       f'PARLEY_INVITATION={line}\nFLAGS="--data csv:{self.folder}/north.csv"\n')
        site.hear("STATUS=.*waiting for a run.*")
        hub.stop()
        site.restart()
        hub.start()
        self.call(f"{FIT} {hub.folder} --min-sites 1")


if __name__ == "__main__":
    unittest.main()
