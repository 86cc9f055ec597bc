# Three agents that find each other through a headless Service.
#
#     kubectl create secret generic gossip --from-literal=keys="$(gossip seal generate)" \
#         --from-literal=token="$(openssl rand -hex 32)"
#     kubectl apply --server-side -f gossip-agent/packaging/kubernetes.yaml
#     kubectl exec gossip-0 -- gossip members
#
# Give Prometheus the output of `kubectl exec gossip-0 -- gossip token --monitoring`, which all three agents accept.
# To use `gossip lease`, make the agents voters as described in docs/agent/leases.md.
apiVersion: v1
kind: Service
metadata:
  name: gossip
  labels: {app: gossip}
spec:
  clusterIP: None
  # Pods must be able to resolve each other before they are ready.
  publishNotReadyAddresses: true
  selector: {app: gossip}
  ports:
    - {name: gossip-udp, port: 7946, protocol: UDP}
    - {name: gossip-tcp, port: 7946, protocol: TCP}
    - {name: http, port: 7980}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gossip
spec:
  serviceName: gossip
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: gossip}
  template:
    metadata:
      labels: {app: gossip}
    spec:
      # Allows time for a graceful leave.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 7946
        fsGroup: 7946
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: agent
          image: gossip:latest # build gossip-agent/packaging/Containerfile and push it to your registry
          env:
            - name: GOSSIP_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: GOSSIP_BIND, value: $(POD_IP)} # port 7946; works with IPv4 and IPv6
            - {name: GOSSIP_CLUSTER, value: example}
            - {name: GOSSIP_JOIN, value: "gossip:7946"}
            - {name: GOSSIP_ISOLATION_TIMEOUT, value: 30s} # a pod that reaches no peer then presumes them dead
            - {name: GOSSIP_KEY_FILE, value: /keys/keys}
            - {name: GOSSIP_HTTP, value: "0.0.0.0:7980"} # "[::]:7980" in an IPv6 cluster
            - {name: GOSSIP_TOKEN_FILE, value: /keys/token}
          ports:
            - {containerPort: 7946, protocol: UDP}
            - {containerPort: 7946, protocol: TCP}
            - {containerPort: 7980}
          # Makes a rolling update wait until the new agent has joined, has the keys and, if it is a voter, votes.
          # Keep both timeouts above `lease-duration` (4s): at its timeout, `wait` succeeds if only voting is missing.
          readinessProbe:
            exec: {command: [gossip, wait, --timeout, 8s]}
            periodSeconds: 10
            timeoutSeconds: 10
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: keys, mountPath: /keys, readOnly: true}
      volumes:
        - {name: tmp, emptyDir: {medium: Memory}}
        - name: keys
          secret:
            secretName: gossip
            items: [{key: keys, path: keys}, {key: token, path: token}]
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 64Mi}}
