# Saves the cluster's etcd and certificates into a replicated volume before each snapshot of this namespace.
# The paths are those of kubeadm. See docs/kubernetes/kubernetes-dr.md.
apiVersion: v1
kind: Namespace
metadata:
  name: control-plane
  labels:
    pod-security.kubernetes.io/enforce: privileged
  annotations:
    app.twinshore/protect: "true"
    app.twinshore/snapshot-every: 6h
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: saved, namespace: control-plane}
spec:
  storageClassName: twinshore-sync
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20Gi}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: saver, namespace: control-plane}
spec:
  selector:
    matchLabels: {app: saver}
  template:
    metadata:
      labels: {app: saver}
      annotations:
        app.twinshore/pre-snapshot: etcdctl snapshot save /saved/etcd.db && tar -cf /saved/pki.tar -C /pki . && sync -f /saved
        app.twinshore/hook-timeout: 5m
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      nodeSelector: {node-role.kubernetes.io/control-plane: ""}
      tolerations:
        - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      containers:
        - name: saver
          image: registry.example.com/etcdctl:3 # any image with sh, tar and etcdctl
          command: [sleep, "2147483647"]
          env:
            - {name: ETCDCTL_ENDPOINTS, value: "https://127.0.0.1:2379"}
            - {name: ETCDCTL_CACERT, value: /pki/etcd/ca.crt}
            - {name: ETCDCTL_CERT, value: /pki/etcd/healthcheck-client.crt}
            - {name: ETCDCTL_KEY, value: /pki/etcd/healthcheck-client.key}
          volumeMounts:
            - {name: saved, mountPath: /saved}
            - {name: pki, mountPath: /pki, readOnly: true}
      volumes:
        - {name: saved, persistentVolumeClaim: {claimName: saved}}
        - {name: pki, hostPath: {path: /etc/kubernetes/pki, type: Directory}}
