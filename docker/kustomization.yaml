# `kubectl apply -k docker` installs kubernetes.yaml with a standby coordinator.
# See docs/standby.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [kubernetes.yaml, kubernetes-standby.yaml]
patches:
  - patch: |-
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: coordinator-audit}
      $patch: delete
  - patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: coordinator}
      spec:
        replicas: 2
        # A standby is never ready, so Kubernetes must not wait for it.
        podManagementPolicy: Parallel
        updateStrategy: {type: OnDelete}
        volumeClaimTemplates: null
        template:
          spec:
            serviceAccountName: coordinator
            automountServiceAccountToken: true
            affinity:
              podAntiAffinity:
                preferredDuringSchedulingIgnoredDuringExecution:
                  - weight: 100
                    podAffinityTerm:
                      topologyKey: kubernetes.io/hostname
                      labelSelector: {matchLabels: {app: coordinator}}
            containers:
              - name: coordinator
                # The start lasts for as long as the pod stands by.
                startupProbe: {failureThreshold: 2000000000}
                # A leader that hangs leaves the Service before its Lease expires.
                readinessProbe: {periodSeconds: 2, timeoutSeconds: 3}
                volumeMounts:
                  - {name: shared, mountPath: /runs, subPath: runs}
                  - {name: shared, mountPath: /audit, subPath: audit}
            volumes:
              - {name: audit, $patch: delete}
              - {name: shared, persistentVolumeClaim: {claimName: coordinator-shared}}
  - target: {kind: StatefulSet, name: coordinator}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --standby}
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --lease=coordinator}
