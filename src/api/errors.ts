import { type CodeOf, defineErrors, formatBytes, formatList, formatMs } from '../base/index.ts';
import { advise, COMMAND } from '../model/index.ts';

/** Errors of the HTTP API. Messages that Docker also has keep its wording, because clients match on them. */
export const apiError = defineErrors({
  'container-detach-keys-invalid': {
    kind: 'invalid',
    message: ({ keys }: { keys: string }) => `Invalid detach keys (${keys}) provided`,
  },
  'exec-detach-keys-invalid': {
    kind: 'invalid',
    message: ({ keys }: { keys: string }) => `Invalid escape keys (${keys}) provided`,
  },
  'engine-volume-prune-anonymous': {
    kind: 'notImplemented',
    message: ({ required, actual }: { required: string; actual: string }) =>
      `pruning only anonymous volumes requires Docker Engine API ${required}, but this node's engine supports ${actual}: prune all unused volumes (--all), or upgrade the engine`,
  },
  'route-certificate-unusable': {
    kind: 'invalid',
    message: ({ source, host, problem }: { source: string; host: string; problem: string }) =>
      `ruche.http.tls cannot use ${source} for ${host}: ${problem}`,
  },
  'api-no-such-exec': { kind: 'notFound', message: ({ id }: { id: string }) => `No such exec instance: ${id}` },
  'not-a-container': {
    kind: 'notFound',
    message: ({ reference, hint }: { reference: string; hint: string }) => `No such container: ${reference} (${hint})`,
  },
  'task-node-unreachable': {
    kind: 'unavailable',
    message: ({ node, reason }: { node: string; reason: string }) =>
      advise`cannot reach node ${node} (${reason}); to check the node, run: ${{ Kind: 'list-nodes' }}`,
  },
  'task-node-lost': {
    kind: 'unavailable',
    message: ({ node, reason }: { node: string; reason: string }) =>
      `lost the connection to node ${node}, so the output may be incomplete (${reason})`,
  },
  'exec-output-unconfirmed': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) => `the output of the command may be incomplete: ${reason}`,
  },
  'log-search-invalid': { kind: 'invalid', message: ({ reason }: { reason: string }) => `invalid search: ${reason}` },
  'log-searches-too-many': {
    kind: 'unavailable',
    message: ({ limit }: { limit: number }) =>
      `you already have ${limit} log searches open on this manager; end one, or name several services in one search`,
  },
  'logs-not-found': {
    kind: 'notFound',
    message: ({ object, name, missingNodes }: { object: string; name: string; missingNodes: readonly string[] }) =>
      missingNodes.length === 0
        ? `${object} ${name} not found, and no node has logs of it`
        : `${object} ${name} not found; it may have logs on nodes that did not respond (${formatList(missingNodes)})`,
  },
  'exec-id-invalid': { kind: 'internal', message: () => "the container's engine returned an invalid exec ID" },
  'websocket-required': { kind: 'invalid', message: () => 'this endpoint requires a WebSocket connection' },
  'port-forward-invalid': {
    kind: 'invalid',
    message: () => 'port forwarding requires a connection upgrade and a port parameter from 1 to 65535',
  },
  'api-body-not-object': {
    kind: 'invalid',
    message: () => 'the request body must be a single JSON object',
  },
  'what-if-empty': {
    kind: 'invalid',
    message: () => 'the scenario is empty: set lose, lose-label, drain or scale',
  },
  'what-if-invalid': {
    kind: 'invalid',
    message: ({ text, expected }: { text: string; expected: string }) => `${JSON.stringify(text)} is not ${expected}`,
  },
  'what-if-label-unused': {
    kind: 'invalid',
    message: ({ label }: { label: string }) =>
      advise`no node has the label ${JSON.stringify(label)}; to see the labels of the nodes, run: ${{ Kind: 'list-node-labels' }}`,
  },
  'what-if-scaled-twice': {
    kind: 'invalid',
    message: ({ service }: { service: string }) => `the scenario has more than one replica count for ${service}`,
  },
  'what-if-too-large': {
    kind: 'invalid',
    message: ({ limit }: { limit: number }) => `a scenario can add at most ${limit} replicas`,
  },
  'disk-usage-type': { kind: 'invalid', message: ({ type }: { type: string }) => `unknown object type: ${type}` },
  'buildkit-unsupported': {
    kind: 'notImplemented',
    message: () =>
      `the embedded engine builds images without BuildKit: run "export DOCKER_BUILDKIT=0", then use "${COMMAND.dockerBuild}" or "${COMMAND.dockerComposeBuild}"`,
  },
  'embedded-engine-unsupported': {
    kind: 'notImplemented',
    message: ({ what }: { what: string }) =>
      `${what} is not implemented yet on the embedded engine: run Ruche with a Docker Engine to use it`,
  },
  'container-running': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `cannot remove container "${name}": container is running: stop the container before removing or force remove`,
  },
  'container-task-finished': {
    kind: 'conflict',
    message: ({ name, service }: { name: string; service: string }) =>
      advise`container ${name} belongs to a finished task of service ${service} and cannot be restarted: the service replaces the task according to its restart policy. To restart all of its tasks, run: ${{ Kind: 'resolve-image', Service: service }}`,
  },
  'container-task-starting': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `container ${name} belongs to a task that has not started: try again when the task is running`,
  },
  'container-without-image': { kind: 'invalid', message: () => 'no image specified: set the Image field' },
  'exec-without-command': { kind: 'invalid', message: () => 'No exec command specified' },
  'api-invalid-number': {
    kind: 'invalid',
    message: ({ name, value }: { name: string; value: string }) =>
      `query parameter ${name} must be a number, not "${value}"`,
  },
  'invalid-wait-condition': {
    kind: 'invalid',
    message: ({ condition }: { condition: string }) =>
      `invalid condition: "${condition}": use not-running, next-exit or removed`,
  },
  'page-not-found': { kind: 'notFound', message: () => 'page not found' },
  'client-too-old': {
    kind: 'invalid',
    message: ({ version, minimum }: { version: string; minimum: string }) =>
      `client version ${version} is too old. Minimum supported API version is ${minimum}, please upgrade your client to a newer version`,
  },
  'client-too-new': {
    kind: 'invalid',
    message: ({ version, maximum }: { version: string; maximum: string }) =>
      `client version ${version} is too new. Maximum supported API version is ${maximum}`,
  },
  'bad-path-escape': {
    kind: 'invalid',
    message: ({ path }: { path: string }) => `invalid URL escape in ${JSON.stringify(path)}`,
  },
  'body-too-large': {
    kind: 'invalid',
    message: ({ limitBytes }: { limitBytes: number }) =>
      `http: request body too large: the limit for this endpoint is ${formatBytes(limitBytes)}`,
  },
  'body-too-slow': {
    kind: 'invalid',
    message: ({ timeoutMs }: { timeoutMs: number }) =>
      `the request body was not received within ${formatMs(timeoutMs)}`,
  },
  'upgrade-body-chunked': {
    kind: 'invalid',
    message: () => 'an upgrade request with a body must set Content-Length',
  },
  'origin-forbidden': {
    kind: 'forbidden',
    message: ({ header, value }: { header: string; value: string }) =>
      `the loopback API rejects ${header} ${JSON.stringify(value)}: it serves only local clients, not web pages`,
  },
  'listener-insecure': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `refusing to serve the API on tcp://${address} without TLS: set tlsVerify with tlsCa, tlsCert and tlsKey, or set insecureLoopback for a loopback address`,
  },
  'listener-not-loopback': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `insecureLoopback requires a loopback address, not ${address}: anyone who can reach the API has root access to this host`,
  },
  'socket-in-use': {
    kind: 'conflict',
    message: ({ path }: { path: string }) =>
      `${path} is already in use by another process; stop it, or choose another path with --socket`,
  },
  'plugin-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) => `plugin ${JSON.stringify(name)} not found`,
  },
  'socket-path-not-a-socket': {
    kind: 'conflict',
    message: ({ path }: { path: string }) =>
      `${path} exists and is not a socket; remove it, or choose another path with --socket`,
  },
  'group-unknown': {
    kind: 'invalid',
    message: ({ group }: { group: string }) => `group ${group} is not in /etc/group; create it with: groupadd ${group}`,
  },

  'invalid-version': {
    kind: 'invalid',
    message: ({ object, value, reason }: { object: string; value: string; reason: string }) =>
      object === 'secret' || object === 'config'
        ? `invalid ${object} version`
        : `invalid ${object} version '${value}': strconv.ParseUint: parsing ${JSON.stringify(value)}: ${reason}`,
  },
  'invalid-bool': {
    kind: 'invalid',
    message: ({ name, value }: { name: string; value: string }) =>
      `invalid value for ${name}: ${value}: strconv.ParseBool: parsing ${JSON.stringify(value)}: invalid syntax`,
  },
  'invalid-flag': {
    kind: 'invalid',
    message: ({ name, value }: { name: string; value: string }) => `invalid value for ${name}: ${value}`,
  },
  'filter-too-many-values': {
    kind: 'invalid',
    message: ({ key, limit }: { key: string; limit: number }) =>
      `the filter ${key} has more than ${limit} values; send several requests`,
  },
  'volume-writes-stranded': {
    kind: 'conflict',
    message: ({ reason }: { reason: string }) =>
      `the writes of this container could be lost, because ${reason}; mount it with ":ro", or use "${COMMAND.run}", whose task follows the data`,
  },
  'volume-required': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      advise`remove ${name}: volume is in use - the cluster keeps its data for a service; to delete it, run: ${{ Kind: 'remove-volume', Volume: name }}`,
  },
  'invalid-filter': { kind: 'invalid', message: ({ key }: { key: string }) => `Invalid filter '${key}'` },
  'invalid-filter-value': {
    kind: 'internal',
    message: ({ key, value }: { key: string; value: string }) => `Invalid ${key} filter: '${value}'`,
  },
  'malformed-filters': { kind: 'internal', message: ({ reason }: { reason: string }) => reason },
  'malformed-service-filters': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },

  'not-a-manager': {
    kind: 'unavailable',
    message: () =>
      `This node is not a swarm manager. Use "${COMMAND.dockerSwarmInit}" or "${COMMAND.dockerSwarmJoin}" to connect this node to swarm and try again.`,
  },
  'worker-not-manager': {
    kind: 'unavailable',
    message: () =>
      "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.",
  },
  'manager-not-ready': {
    kind: 'unavailable',
    message: () =>
      'This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster.',
  },
  'swarm-certificates-expired': {
    kind: 'unavailable',
    message: () => 'Swarm certificates have expired. To replace them, leave the swarm and join again.',
  },
  'not-in-swarm': { kind: 'unavailable', message: () => 'This node is not part of a swarm' },
  'already-in-swarm': {
    kind: 'unavailable',
    message: () =>
      `This node is already part of a swarm. Use "${COMMAND.dockerSwarmLeave}" to leave this swarm and join another one.`,
  },
  'encryption-check-failed': {
    kind: 'conflict',
    message: ({ problems }: { problems: readonly string[] }) =>
      `the check of the network between the nodes failed, so no setting was changed:\n  ${problems.join('\n  ')}`,
  },
  'encryption-unavailable': {
    kind: 'conflict',
    message: ({ reason }: { reason: string }) =>
      advise`this node cannot encrypt the traffic between nodes, because ${reason}\nTo create a cluster that sends it in plain text, run: ${{ Kind: 'create-unencrypted-cluster' }}`,
  },
  'port-probe-failed': { kind: 'conflict', message: ({ reason }: { reason: string }) => reason },
  'swarm-not-locked': { kind: 'conflict', message: () => 'swarm is not locked' },
  'leave-locked': {
    kind: 'unavailable',
    message: () => 'Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.',
  },
  'leave-last-manager': {
    kind: 'unavailable',
    message: () =>
      'You are attempting to leave the swarm on a node that is participating as a manager. Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message. ',
  },
  'leave-loses-quorum': {
    kind: 'unavailable',
    message: ({ remaining, total }: { remaining: number; total: number }) =>
      `You are attempting to leave the swarm on a node that is participating as a manager. Removing this node leaves ${remaining} managers out of ${total}. Without a Raft quorum your swarm will be inaccessible. To leave safely, run \`${COMMAND.nodeUpdate} --role worker\` for this node first. Use \`--force\` to suppress this message.`,
  },
  'leave-manager': {
    kind: 'unavailable',
    message: () =>
      `You are attempting to leave the swarm on a node that is participating as a manager. To leave safely, run \`${COMMAND.nodeUpdate} --role worker\` for this node first. Use \`--force\` to suppress this message.`,
  },

  'socket-path-too-long': {
    kind: 'invalid',
    message: ({ path, limit }: { path: string; limit: number }) =>
      `socket path ${path} is too long: choose a path of at most ${limit} bytes with --socket`,
  },
  'listen-address-unusable': {
    kind: 'conflict',
    message: ({ address, reason }: { address: string; reason: string }) =>
      `failed to listen on ${address}: ${reason}. Choose another address ("listen" in the configuration, --metrics-addr for metrics)`,
  },
  'listen-address-empty': { kind: 'invalid', message: () => 'invalid ListenAddr "": invalid empty address' },
  'listen-address-bad': {
    kind: 'invalid',
    message: () => 'listen address must be an IP address or network interface (with optional port number)',
  },
  'listen-port-bad': {
    kind: 'internal',
    message: ({ port }: { port: string }) =>
      `manager stopped: failed to listen on remote API address: listen tcp: address ${port}: invalid port`,
  },
  'advertise-address-bad': {
    kind: 'invalid',
    message: () => 'advertise address must be a non-zero IP address or network interface (with optional port number)',
  },
  'data-path-address-bad': {
    kind: 'invalid',
    message: () => 'data path address must be a non-zero IP address or network interface (without a port number)',
  },
  'advertise-address-ambiguous': {
    kind: 'invalid',
    message: ({ where, first, second }: { where: string; first: string; second: string }) =>
      `could not choose an IP address to advertise since this system has multiple addresses on ${where} (${first} and ${second})`,
  },
  'advertise-address-none': { kind: 'invalid', message: () => "could not find the system's IP address" },
  'rejoin-availability': {
    kind: 'invalid',
    message: () =>
      `this node is already part of the swarm and keeps its availability when it reconnects: omit --availability, and use "${COMMAND.nodeUpdate}" on a manager`,
  },
  'remote-address-missing': { kind: 'invalid', message: () => 'at least 1 RemoteAddr is required to join' },
  'network-type-filter': {
    kind: 'internal',
    message: ({ value }: { value: string }) => `invalid filter: 'type'='${value}'`,
  },
  'network-dangling-filter-repeated': {
    kind: 'invalid',
    message: () => 'got more than one value for filter key "dangling"',
  },
  'network-dangling-filter': {
    kind: 'invalid',
    message: () => `invalid value for filter 'dangling', must be "true" (or "1"), or "false" (or "0")`,
  },
  'network-until-filter': {
    kind: 'invalid',
    message: ({ value }: { value: string }) =>
      `invalid filter 'until': ${JSON.stringify(value)} is not a timestamp or a duration`,
  },
  'overlay-without-swarm': {
    kind: 'internal',
    message: () =>
      `This node is not a swarm manager. Use "${COMMAND.dockerSwarmInit}" or "${COMMAND.dockerSwarmJoin}" to connect this node to swarm and try again.`,
  },
  'swarm-scope-without-swarm': {
    kind: 'forbidden',
    message: () => 'cannot create a swarm scoped network when swarm is not active',
  },
  'overlay-from-worker': {
    kind: 'forbidden',
    message: () =>
      'Cannot create a multi-host network from a worker node. Please create the network from a manager node.',
  },
  'container-already-attached': {
    kind: 'conflict',
    message: ({ name, network }: { name: string; network: string }) =>
      `${name} is already attached to network ${network}`,
  },
  'network-predefined': {
    kind: 'forbidden',
    message: ({ name }: { name: string }) => `${name} is a pre-defined network and cannot be removed`,
  },
  'object-ambiguous': {
    kind: 'invalid',
    message: ({
      object,
      id,
      matches,
      candidates,
    }: {
      object: string;
      id: string;
      matches: number;
      candidates?: readonly string[];
    }) =>
      `${object} ${id} is ambiguous (${matches} matches found)${candidates === undefined ? '' : `: use one of these IDs: ${formatList(candidates)}`}`,
  },
  'update-out-of-sequence': { kind: 'internal', rpc: 'Unknown', message: () => 'update out of sequence' },
  'stack-tag-unchecked': {
    kind: 'unavailable',
    message: ({ image, service, reason }: { image: string; service: string; reason: string }) =>
      `cannot check whether ${image} has moved, so nothing was changed: ${reason}; try again, or keep the image that ${service} runs with --pull missing`,
  },
  'stack-plan-impossible': {
    kind: 'invalid',
    message: ({ obstacle }: { obstacle: string }) => `nothing was changed, because ${obstacle}`,
  },
  'database-login-rejected': {
    kind: 'conflict',
    message: ({ name, variables }: { name: string; variables: string }) =>
      `${name}: the database rejects a login with the new ${variables}, because its image creates accounts only with new data; keep the earlier value, or first change the account in the database with ALTER USER or CREATE USER, and then repeat this command`,
  },
  'database-login-unverifiable': {
    kind: 'conflict',
    message: ({ name, volume, variables }: { name: string; volume: string; variables: string }) =>
      `${name}: the new ${variables} would have no effect, because ${volume} already has a database; deploy the earlier value, and then change the account with ALTER USER or CREATE USER; if you do not need that data, remove the volume`,
  },
  'stack-plan-outdated': {
    kind: 'conflict',
    message: ({ name }: { name: string }) =>
      `stack ${name} or one of its image tags has changed since the plan was made, so nothing was deployed: run the command again to see the new plan`,
  },
  'stack-image-absent': {
    kind: 'invalid',
    message: ({ image, service }: { image: string; service: string }) =>
      `the cluster has no image ${image}, and the pull policy of ${service} is "never": build or load the image on a manager, or use --pull missing`,
  },
  'stack-upload-rejected': {
    kind: 'invalid',
    message: ({ service, reason }: { service: string; reason: string }) =>
      `cannot deploy ${service}, because ${reason}; if the project builds that image, deploy with --build`,
  },
  'image-in-cluster': {
    kind: 'notFound',
    message: ({ image }: { image: string }) =>
      `image ${image} was built or loaded in the cluster, so it is not looked up in a registry: push or pull the name to use the registry`,
  },
  'registry-auth-from': { kind: 'internal', message: () => 'unsupported registryAuthFrom value' },
  'autoscale-absent': {
    kind: 'invalid',
    message: ({ service }: { service: string }) => `service ${service} is not autoscaled`,
  },
  'rollback-option': {
    kind: 'internal',
    message: ({ value }: { value: string }) => `unrecognized rollback option ${value}`,
  },
  'logs-no-stream': { kind: 'internal', message: () => 'Bad parameters: you must choose at least one stream' },
  'container-logs-no-stream': { kind: 'invalid', message: () => 'Bad parameters: you must choose at least one stream' },
  'logs-bad-tail': { kind: 'internal', message: () => 'tail value must be a positive integer or "all"' },
  'logs-negative-tail': { kind: 'internal', message: () => 'negative tail values not supported' },
  'logs-bad-since': {
    kind: 'internal',
    message: ({ value }: { value: string }) =>
      `could not parse since timestamp: strconv.ParseInt: parsing ${JSON.stringify(value)}: invalid syntax`,
  },
  'logs-incomplete': {
    kind: 'unavailable',
    rpc: 'Unknown',
    retryable: true,
    message: ({ reasons }: { reasons: string }) =>
      `warning: incomplete log stream. some logs could not be retrieved for the following reasons: ${reasons}`,
  },
  'logs-mixed-terminal': {
    kind: 'invalid',
    message: () => 'tasks with and without a TTY have different log formats: request their logs separately',
  },
  'form-body': {
    kind: 'invalid',
    message: () =>
      'forms are not supported: put parameters in the URL, and set Content-Type to application/json or application/x-tar',
  },
  'destination-test-failed': {
    kind: 'conflict',
    message: ({ name, node, reason }: { name: string; node: string; reason: string }) =>
      `${node} could not send a test to ${name}, because ${reason}`,
  },
  'history-name-unknown': {
    kind: 'notFound',
    message: ({ object, name }: { object: string; name: string }) =>
      `there is no ${object} ${JSON.stringify(name)}, and the history has no matching entries of an earlier one`,
  },
  'query-invalid': {
    kind: 'invalid',
    message: ({ name, value, expected }: { name: string; value: string; expected: string }) =>
      `invalid ${name} ${JSON.stringify(value)}: expected ${expected}`,
  },
  'cursor-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) =>
      `invalid cursor ${JSON.stringify(value)}: pass a cursor exactly as it was received`,
  },
  'cursor-expired': {
    kind: 'conflict',
    message: () =>
      'this manager does not have the events after the cursor: reconnect with an empty cursor, and list the objects again',
  },
  'events-bad-time': {
    kind: 'internal',
    message: ({ value }: { value: string }) => `strconv.ParseInt: parsing ${JSON.stringify(value)}: invalid syntax`,
  },
  'events-since-after-until': {
    kind: 'invalid',
    message: ({ since, until }: { since: string; until: string }) =>
      `\`since\` time (${since}) cannot be after \`until\` time (${until})`,
  },
  'swarm-state-unusable': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `This node is part of a swarm but cannot currently participate in it: ${reason}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    api: CodeOf<typeof apiError>;
  }
}
