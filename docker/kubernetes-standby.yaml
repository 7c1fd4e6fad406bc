# What kustomization.yaml adds to kubernetes.yaml: the volume that both coordinators
# mount, and their access to one Lease.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: coordinator-shared}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 10Gi}}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: coordinator}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: coordinator}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [coordinator]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: coordinator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: coordinator}
subjects: [{kind: ServiceAccount, name: coordinator}]
