import { type CodeOf, defineErrors } from '../base/index.ts';
import { advise, COMMAND, orRun, type Remedy } from '../model/index.ts';

export const controlError = defineErrors({
  'volume-refused': { kind: 'conflict', message: ({ reason }: { reason: string }) => reason },
  'volume-operation-conflict': {
    kind: 'conflict',
    message: ({ kind, id, cancellation }: { kind: string; id: string; cancellation: Remedy | undefined }) =>
      advise`${kind} ${id} is changing the same volume or service; wait for it${orRun(cancellation)}`,
  },
  'node-demote-last-manager': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: () => 'attempting to demote the last manager of the swarm',
  },
  'node-demote-loses-quorum': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ unavailable }: { unavailable: string }) =>
      `can't remove member from the raft: this would result in a loss of quorum. These managers are not available: ${unavailable}. Wait until "${COMMAND.nodeLs}" no longer shows them as unreachable, or demote them first`,
  },
  'node-promote-version': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ node, reason }: { node: string; reason: string }) =>
      `node ${node} cannot be promoted until it is upgraded: ${reason}`,
  },
  'node-is-manager': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ id }: { id: string }) =>
      `node ${id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal`,
  },
  'node-not-down': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ id }: { id: string }) => `node ${id} is not down and can't be removed`,
  },
  'node-has-data': {
    kind: 'conflict',
    message: ({ node, data, replacement }: { node: string; data: string; replacement: Remedy | undefined }) => {
      const advice = replacement
        ? advise`continue from its copies with "${replacement}"`
        : 'it has no backup or standby, so bring the node back';
      return advise`node ${node} has the data in ${data}; ${advice}, or use --force to leave the data behind`;
    },
  },
  'node-may-write': {
    kind: 'conflict',
    message: ({ node, service, advice }: { node: string; service: string; advice: string }) =>
      `node ${node} may still run a task of ${service}, which must never run twice; ${advice}, or turn off the machine and use --force`,
  },
  'network-not-attachable': {
    kind: 'forbidden',
    message: ({ name }: { name: string }) =>
      `Could not attach to network ${name}: rpc error: code = PermissionDenied desc = network ${name} not manually attachable`,
  },
  'address-outside-subnets': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `invalid endpoint settings: no configured subnet contains IP address ${address}`,
  },
  'object-not-found': {
    kind: 'notFound',
    message: ({ object, id }: { object: string; id: string }) => `${object} ${id} not found`,
  },
  'network-name-taken': {
    kind: 'conflict',
    message: ({ name }: { name: string }) => `network with name ${name} already exists`,
  },
  /** The name differs from an existing one only in case. */
  'network-name-conflict': {
    kind: 'internal',
    rpc: 'Unknown',
    message: () => 'name conflicts with an existing object',
  },
  'ingress-present': {
    kind: 'conflict',
    rpc: 'AlreadyExists',
    message: ({ id }: { id: string }) => `ingress network (${id}) is already present`,
  },
  'ingress-missing': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: () => 'service needs ingress network, but no ingress network is present',
  },
  'port-in-other-stack': {
    kind: 'conflict',
    message: ({ port }: { port: number }) =>
      `port ${port} belongs to another stack, which publishes it or needs it until its update ends: choose another port; to share a host-mode port, constrain the two services to different nodes`,
  },
  'ephemeral-ports-exhausted': {
    kind: 'conflict',
    message: ({ first, last, minimum }: { first: number; last: number; minimum: number }) =>
      `the nodes need at least ${minimum} of the ports ${first}-${last} for outgoing connections: publish fewer ports in that range`,
  },
  'host-in-other-stack': {
    kind: 'conflict',
    message: ({ host }: { host: string }) =>
      `the host name ${host} belongs to another stack: choose another name, or remove the routes of that stack first`,
  },
  'route-secret-missing': {
    kind: 'invalid',
    message: ({ name }: { name: string }) =>
      `a route names the secret ${name}, which does not exist: create it, and use its full name`,
  },
  'password-file-invalid': {
    kind: 'invalid',
    message: ({ name, problem }: { name: string; problem: string }) =>
      `ruche.http.basic-auth cannot use the secret ${name}: ${problem}`,
  },
  'forward-auth-unknown': {
    kind: 'invalid',
    message: ({ service, problem }: { service: string; problem: string }) => `service ${service}: ${problem}`,
  },
  'wildcard-needs-dns': {
    kind: 'invalid',
    message: ({ host }: { host: string }) =>
      advise`ACME cannot validate the wildcard ${host} without a DNS provider: set ruche.http.tls to secret:NAME or internal, or use "${{ Kind: 'enable-ingress' }}" with --dns-zone or --dns-provider`,
  },
  'route-secret-in-use': {
    kind: 'invalid',
    message: ({ name, service }: { name: string; service: string }) =>
      `secret '${name}' is in use by a route of service ${service}: change its label ruche.http.tls or ruche.http.basic-auth first`,
  },
  'certificate-not-renewable': {
    kind: 'invalid',
    message: ({ host, reason }: { host: string; reason: string }) =>
      `cannot renew the certificate of ${host}: ${reason}`,
  },
  'route-in-use': {
    kind: 'conflict',
    message: ({ host, path, service }: { host: string; path: string; service: string }) =>
      `service ${service} already has a route for ${host}${path}: choose another host name or path, or remove that route first`,
  },
  'too-many-routes': {
    kind: 'conflict',
    message: ({ host, limit }: { host: string; limit: number }) =>
      `the host name ${host} would have more than ${limit} routes: use shorter paths that each cover several, or another host name`,
  },
  'port-used-by-encryption': {
    kind: 'conflict',
    message: ({ port }: { port: number }) =>
      `the encrypted traffic between nodes uses port ${port}/udp: publish another port`,
  },
  'port-used-by-ingress': {
    kind: 'conflict',
    message: ({ port, canUseDomain }: { port: number; canUseDomain: boolean }) =>
      canUseDomain
        ? `the HTTP ingress uses port ${port}. To share ports 80 and 443, add this line with your domain to the Compose file: x-ruche: {domain: example.com}`
        : `the HTTP ingress uses port ${port}: give the service a route with the labels ruche.http.host and ruche.http.port, or publish another port`,
  },
  'ingress-port-published': {
    kind: 'conflict',
    message: ({ port, service }: { port: number; service: string }) =>
      `the HTTP ingress needs port ${port}, which service ${service} publishes: remove that port from the service, deploy its project with "x-ruche: {domain: example.com}", or choose other ports with --http-port and --https-port`,
  },
  'dns-port-conflict': {
    kind: 'conflict',
    message: ({ service }: { service: string }) =>
      `service ${service} and the name servers of the ingress cannot both use port 53: publish another port, or use no --dns-zone`,
  },
  'ingress-in-use': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ service }: { service: string }) =>
      `ingress network cannot be removed because service ${service} depends on it`,
  },
  'network-in-use': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ id, user, userId }: { id: string; user: string; userId: string }) =>
      `network ${id} is in use by ${user} ${userId}`,
  },
  'subnet-in-use': {
    kind: 'conflict',
    message: ({ subnet, other, network }: { subnet: string; other: string; network: string }) =>
      `subnet ${subnet} overlaps subnet ${other} of network ${network}: choose another subnet`,
  },
  'subnet-on-node': {
    kind: 'conflict',
    message: ({ subnet, what, node }: { subnet: string; what: string; node: string }) =>
      `subnet ${subnet} overlaps ${what} on node ${node}, which would make routing ambiguous: choose another subnet`,
  },
  'vxlan-id-in-use': {
    kind: 'conflict',
    message: ({ id, network }: { id: number; network: string }) =>
      `VXLAN ID ${id} is already used by network ${network}: choose another ID`,
  },
  'service-network-local': {
    kind: 'forbidden',
    message: ({ name }: { name: string }) =>
      `The network ${name} cannot be used with services. Only networks scoped to the swarm can be used, such as those created with the overlay driver.`,
  },
  'service-network-none': {
    kind: 'notFound',
    message: ({ name }: { name: string }) =>
      `could not find the corresponding predefined swarm network: network ${name} not found`,
  },
  'service-network-not-found': {
    kind: 'internal',
    message: ({ name }: { name: string }) => `network ${name} not found`,
  },
  'network-name-reserved': {
    kind: 'forbidden',
    message: ({ name }: { name: string }) => `operation is not permitted on predefined ${name} network `,
  },
  'payload-name-kept': {
    kind: 'conflict',
    rpc: 'AlreadyExists',
    message: ({ object, name }: { object: string; name: string }) =>
      `${object} ${name} has been removed, but its stack or its rotation still needs it; use another name`,
  },
  'payload-name-taken': {
    kind: 'conflict',
    rpc: 'AlreadyExists',
    message: ({ object, name }: { object: string; name: string }) => `${object} ${name} already exists`,
  },
  'service-name-taken': {
    kind: 'conflict',
    rpc: 'AlreadyExists',
    message: ({ name }: { name: string }) => `name conflicts with an existing object: service ${name} already exists`,
  },
  'image-watch-without-tag': {
    kind: 'invalid',
    message: ({ image }: { image: string }) =>
      `the label ruche.image.watch needs an image with a tag, but ${image} has none: add the tag, or remove the label`,
  },
  'service-rename': {
    kind: 'notImplemented',
    rpc: 'Unimplemented',
    message: () => 'renaming services is not supported',
  },
  'service-mode-change': {
    kind: 'notImplemented',
    rpc: 'Unimplemented',
    message: () => 'service mode change is not allowed',
  },
  'too-many-uploads': {
    kind: 'conflict',
    message: ({ limit }: { limit: number }) =>
      `a stack can have at most ${limit} uploaded image names: remove some with "${COMMAND.imageRm}"`,
  },
  'destination-name-taken': {
    kind: 'conflict',
    message: ({ name }: { name: string }) => `destination ${name} already exists: to change it, use --replace`,
  },
  'too-many-destinations': {
    kind: 'conflict',
    message: ({ limit }: { limit: number }) =>
      `a cluster can have at most ${limit} destinations: remove some with "${COMMAND.notifyRm}"`,
  },
  'too-many-registry-logins': {
    kind: 'conflict',
    message: ({ limit }: { limit: number }) =>
      `a stack can have at most ${limit} registry logins: remove some with "${COMMAND.registryLogout}"`,
  },
  'forecast-unsettled': {
    kind: 'internal',
    message: () => 'cannot predict the outcome, because the simulated cluster did not come to rest',
  },
  'forecast-write-failed': {
    kind: 'conflict',
    message: () => 'cannot predict the outcome, because the changes conflict with each other',
  },
  'rollout-not-blocked': {
    kind: 'conflict',
    message: ({ service }: { service: string }) =>
      advise`no update or drain of service ${service} waits for ruche.max-unavailable; see: ${{ Kind: 'explain', Service: service }}`,
  },
  'canary-absent': {
    kind: 'conflict',
    message: ({ service, hasPreviousSpec }: { service: string; hasPreviousSpec: boolean }) =>
      hasPreviousSpec
        ? advise`service ${service} has no canary; after a promotion, you can roll back to the previous version with: ${{ Kind: 'roll-back', Service: service }}`
        : `service ${service} has no canary`,
  },
  'canary-paused': {
    kind: 'conflict',
    message: ({ service, status }: { service: string; status: string }) =>
      advise`the canary of ${service} has failed (${status}); update the service again, or run: ${{ Kind: 'cancel-canary', Service: service }}`,
  },
  'canary-impossible': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) =>
      `this update cannot have a canary, because ${reason}; make it without the label ruche.update.canary`,
  },
  'restart-impossible': {
    kind: 'conflict',
    message: ({ name, reason }: { name: string; reason: string }) => `${name} cannot be restarted, because ${reason}`,
  },
  'schedule-absent': {
    kind: 'invalid',
    message: ({ service }: { service: string }) => `service ${service} is not a job with the label ruche.cron.schedule`,
  },
  'cron-run-refused': {
    kind: 'conflict',
    message: ({ service, reason }: { service: string; reason: string }) =>
      `cannot start a run of ${service}, because ${reason}`,
  },
  'cron-run-absent': {
    kind: 'conflict',
    message: ({ service }: { service: string }) => `service ${service} has no active run`,
  },
  'replicas-outside-bounds': {
    kind: 'invalid',
    message: ({ service, min, max }: { service: string; min: number; max: number }) =>
      `${service} is autoscaled between ${min} and ${max} replicas; change or remove the labels ruche.autoscale.min and ruche.autoscale.max first`,
  },
  'rebalance-refused': {
    kind: 'conflict',
    message: ({ service, reason }: { service: string; reason: string }) =>
      `cannot rebalance ${service}, because ${reason}`,
  },
  'rebalance-not-running': {
    kind: 'conflict',
    message: ({ service }: { service: string }) => `service ${service} is not being rebalanced`,
  },
  'run-refused': {
    kind: 'conflict',
    message: ({ service, reason }: { service: string; reason: string }) =>
      `cannot run a one-off task of service ${service}: ${reason}`,
  },
  'run-not-startable': {
    kind: 'conflict',
    message: ({ name }: { name: string }) => `this task of ${name} is not waiting to be started; create another run`,
  },
  'run-immutable': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `service ${name} is a one-off task of "${COMMAND.run}", so it cannot be updated; to stop it, remove it`,
  },
  'stack-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'operation-in-progress': {
    kind: 'conflict',
    message: ({ kind, Stack, isCancelable }: { kind: string; Stack: string | undefined; isCancelable: boolean }) => {
      if (Stack === undefined) return `a ${kind} is still in progress: wait for it, and try again`;
      const alternative = isCancelable ? advise`, or end it with "${{ Kind: 'cancel-deployment', Stack }}"` : '';
      return advise`a ${kind} is still in progress: wait for it with "${{ Kind: 'follow-deployment', Stack }}"${alternative}`;
    },
  },
  'stack-busy': {
    kind: 'conflict',
    message: ({
      name,
      revision,
      cancellation,
    }: {
      name: string;
      revision: number;
      cancellation: Remedy | undefined;
    }) => {
      const alternative = cancellation ? advise`, or end it with "${cancellation}"` : '';
      return advise`revision ${revision} of stack ${name} is still in progress: wait for it with "${{ Kind: 'follow-deployment', Stack: name }}"${alternative}`;
    },
  },
  'stack-has-canary': {
    kind: 'conflict',
    message: ({ name, revision, service }: { name: string; revision: number; service: string }) =>
      advise`revision ${revision} of stack ${name} is still in progress, and ${service} has a canary: continue with "${{ Kind: 'promote-canary', Service: service }}", or end it with "${{ Kind: 'cancel-deployment', Stack: name }}"`,
  },
  'stack-revision-unknown': {
    kind: 'notFound',
    message: ({ name, number, kept }: { name: string; number: string; kept: string }) =>
      `stack ${name} has no revision ${number}: the kept revisions are ${kept}`,
  },
  'stack-conflict': { kind: 'conflict', message: ({ reason }: { reason: string }) => reason },
  'write-refused': { kind: 'conflict', message: ({ reason }: { reason: string }) => reason },
  'preview-refused': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'service-no-previous-spec': {
    kind: 'invalid',
    rpc: 'FailedPrecondition',
    message: ({ id }: { id: string }) => `service ${id} does not have a previous spec`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    control: CodeOf<typeof controlError>;
  }
}
