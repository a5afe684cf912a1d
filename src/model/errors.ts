import { type CodeOf, defineErrors, invalidArgument } from '../base/index.ts';
import { quoteCommand } from '../commands/index.ts';

export type LabelScope = 'service' | 'container' | 'cluster';

const whereToSetLabels: Readonly<Record<LabelScope, string>> = {
  service: 'on the service with --label, or under deploy.labels in a stack file',
  container: 'on the container with --container-label, or under labels in a stack file',
  cluster: 'in the swarm spec',
};

type VersionMismatch = { level: number; since?: string | undefined; version: string };

/** Validation and decoding errors. Messages that Docker also has keep its wording, because clients match on them. */
export const modelError = defineErrors({
  'version-too-old': {
    kind: 'unavailable',
    message: ({ level, since, version, newest }: VersionMismatch & { newest: number }) =>
      `this swarm uses feature level ${level}, but Ruche ${version} only supports levels up to ${newest}: install ${since === undefined ? 'a later version' : `Ruche ${since} or later`}`,
  },
  'version-too-new': {
    kind: 'unavailable',
    message: ({ level, since, version, oldest }: VersionMismatch & { oldest: number }) =>
      `this swarm uses feature level ${level}, but Ruche ${version} only supports levels ${oldest} and above: upgrade all nodes to a version between ${since ?? 'the previous version'} and ${version} first`,
  },
  'state-too-old': {
    kind: 'invalid',
    message: ({ level }: { level: number }) =>
      `this state has feature level ${level}, so it is from a swarm that was created by an unpublished version of Ruche, and cannot be upgraded: keep using the version that wrote it, or create a new swarm in an empty state directory`,
  },
  // JSON decoding. The messages are those of Go's encoding/json and of Docker's request reader.
  'json-empty': { kind: 'invalid', message: () => 'got EOF while reading request body' },
  'json-truncated': { kind: 'invalid', message: () => 'unexpected EOF' },
  'json-unexpected-end': { kind: 'invalid', message: () => 'unexpected end of JSON input' },
  'json-syntax': {
    kind: 'invalid',
    message: ({ character, where }: { character: string; where: string }) => `invalid character ${character} ${where}`,
  },
  'json-trailing': { kind: 'invalid', message: () => 'unexpected content after JSON' },
  'json-type': {
    kind: 'invalid',
    message: ({ value, field, type }: { value: string; field?: string | undefined; type: string }) =>
      field === undefined
        ? `json: cannot unmarshal ${value} into Go value of type ${type}`
        : `json: cannot unmarshal ${value} into Go struct field ${field} of type ${type}`,
  },
  'json-base64': {
    kind: 'invalid',
    message: ({ offset }: { offset: number }) => `illegal base64 data at input byte ${offset}`,
  },
  'json-time': {
    kind: 'invalid',
    message: ({ value }: { value: string }) =>
      `parsing time ${JSON.stringify(value)} as "2006-01-02T15:04:05Z07:00": cannot parse it`,
  },
  'json-too-many-values': {
    kind: 'invalid',
    message: ({ limit }: { limit: number }) => `invalid JSON: the document has more than ${limit} values`,
  },
  'json-too-deep': { kind: 'invalid', message: () => 'exceeded max depth' },
  'json-too-large': {
    kind: 'invalid',
    message: ({ limit }: { limit: number }) => `the JSON document exceeds the limit of ${limit} characters`,
  },

  // Names.
  'name-missing': invalidArgument(() => 'name must be provided'),
  'meta-name-missing': invalidArgument(() => 'meta: name must be provided'),
  'name-not-dns': invalidArgument(() => 'name must be valid as a DNS name component'),
  'name-too-long': invalidArgument(() => 'name must be 63 characters or fewer'),
  'secret-name-invalid': invalidArgument(
    () =>
      'invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character must be [a-zA-Z0-9]',
  ),
  'network-name-invalid': { kind: 'invalid', message: ({ name }: { name: string }) => `invalid name: ${name}` },
  'swarm-name-invalid': { kind: 'invalid', message: () => 'swarm spec must be named "default"' },

  // Services, in the order in which Swarm validates them.
  'runtime-mismatch': { kind: 'invalid', message: () => 'mismatched Runtime and *Spec fields' },
  'runtime-unsupported': { kind: 'invalid', message: () => 'unsupported runtime' },
  'plugin-mode': { kind: 'invalid', message: () => 'plugins must not use replicated mode' },
  'plugin-experimental': { kind: 'internal', message: () => 'runtime type "plugin" only supported in experimental' },
  'credential-spec-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `invalid CredentialSpec: ${reason}`,
  },
  'seccomp-mode-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid seccomp mode: ${JSON.stringify(value)}`,
  },
  'apparmor-mode-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid AppArmor mode: ${JSON.stringify(value)}`,
  },
  'config-reference-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `invalid Config: ${reason}`,
  },
  'mount-type-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid MountType: ${JSON.stringify(value)}`,
  },
  'mount-propagation-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid MountPropagation: ${JSON.stringify(value)}`,
  },
  'restart-condition-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid RestartCondition: ${JSON.stringify(value)}`,
  },
  'update-action-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `unrecognized update failure action ${value}`,
  },
  'update-order-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `unrecognized update order ${value}`,
  },
  'resolution-mode-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid resolution mode: ${JSON.stringify(value)}`,
  },
  'service-modes': { kind: 'invalid', message: () => 'must specify only one service mode' },
  'cpu-too-small': invalidArgument(({ cpus }: { cpus: string }) => `invalid cpu value ${cpus}: Must be at least 0.001`),
  'memory-too-small': invalidArgument(
    ({ bytes }: { bytes: string }) => `invalid memory value ${bytes}: Must be at least 4MiB`,
  ),
  'swap-without-limit': invalidArgument(() => 'memory swap provided, but no memory-limit was set'),
  'duration-negative': invalidArgument(({ name }: { name: string }) => `TaskSpec: ${name} cannot be negative`),
  'failure-ratio-invalid': invalidArgument(
    () => 'TaskSpec: update-maxfailureratio cannot be less than 0 or bigger than 1',
  ),
  'constraint-no-operator': {
    kind: 'internal',
    rpc: 'Unknown',
    message: () => 'constraint expected one operator from ==, !=',
  },
  'constraint-key-invalid': {
    kind: 'internal',
    rpc: 'Unknown',
    message: ({ key }: { key: string }) => `key '${key}' is invalid`,
  },
  'constraint-value-invalid': {
    kind: 'internal',
    rpc: 'Unknown',
    message: ({ value }: { value: string }) => `value '${value}' is invalid`,
  },
  'reference-malformed': invalidArgument(({ object }: { object: string }) => `malformed ${object} reference`),
  'reference-no-target': invalidArgument(
    ({ object }: { object: string }) => `malformed ${object} reference, no target provided`,
  ),
  'reference-no-file-name': invalidArgument(
    ({ object }: { object: string }) => `malformed file ${object} reference, invalid target file name provided`,
  ),
  'reference-conflict': invalidArgument(
    ({ object, first, second, target }: { object: string; first: string; second: string; target: string }) =>
      `${object} references '${first}' and '${second}' have a conflicting target: '${target}'`,
  ),
  'credential-config-missing': invalidArgument(
    ({ id }: { id: string }) =>
      `CredentialSpec references config '${id}', but that config isn't in config references with RuntimeTarget`,
  ),
  'references-not-found': invalidArgument(
    ({ object, names, isPlural }: { object: string; names: string; isPlural: boolean }) =>
      `${object}${isPlural ? 's' : ''} not found: ${names}`,
  ),
  'image-missing': invalidArgument(() => 'ContainerSpec: image reference must be provided'),
  'image-invalid': invalidArgument(
    ({ image }: { image: string }) => `ContainerSpec: ${JSON.stringify(image)} is not a valid repository/tag`,
  ),
  'mount-duplicate': invalidArgument(
    ({ target }: { target: string }) => `ContainerSpec: duplicate mount point: ${target}`,
  ),
  'healthcheck-too-short': invalidArgument(
    ({ name }: { name: string }) => `ContainerSpec: ${name} in HealthConfig cannot be less than 1ms`,
  ),
  'healthcheck-retries': invalidArgument(() => 'ContainerSpec: Retries in HealthConfig cannot be negative'),
  'replicas-invalid': invalidArgument(() => 'Number of replicas must be non-negative'),
  'job-concurrency-invalid': invalidArgument(() => 'Maximum concurrent jobs must not be negative'),
  'job-completions-invalid': invalidArgument(() => 'Total completed jobs must not be negative'),
  'job-update-config': invalidArgument(() => 'Jobs may not have an update config'),
  'ports-dnsrr': invalidArgument(() => "EndpointSpec: port published with ingress mode can't be used with dnsrr mode"),
  'ports-duplicate': invalidArgument(() => 'EndpointSpec: duplicate published ports provided'),
  'port-in-use': invalidArgument(
    ({ port, service, id, publishMode }: { port: number; service: string; id: string; publishMode: string }) =>
      `port '${port}' is already in use by service '${service}' (${id}) as ${publishMode} port`,
  ),
  'network-is-ingress': invalidArgument(
    ({ name }: { name: string }) =>
      `Service cannot be explicitly attached to the ingress network ${JSON.stringify(name)}`,
  ),
  /** A spec that Swarm accepts although it can never run. Ruche deliberately rejects it up front. */
  'spec-unusable': invalidArgument(({ reason }: { reason: string }) => reason),
  'route-label-missing': invalidArgument(
    ({ label }: { label: string }) => `an HTTP route needs a host name and a port: add the label ${label}`,
  ),
  'route-duplicate': invalidArgument(
    ({ host, path }: { host: string; path: string }) =>
      `two HTTP routes of the service match ${host}${path}: give them different host names or paths`,
  ),
  'label-unknown': invalidArgument(
    ({ label, nearest }: { label: string; nearest?: string | undefined }) =>
      `unknown label ${JSON.stringify(label)}: the "ruche." prefix is reserved` +
      (nearest === undefined ? ' for labels that Ruche defines' : `; did you mean ${JSON.stringify(nearest)}?`),
  ),
  'node-may-control-workers': {
    kind: 'conflict',
    message: ({ node, workers }: { node: string; workers: string }) =>
      `${node} has been a manager, and could take control of the workers that are down (${workers}); bring those back or remove them first, or erase ${node} and add --force`,
  },
  'forwarding-needs-net-admin': invalidArgument(
    () =>
      'label ruche.network.forwarding requires the NET_ADMIN capability: add it with --cap-add, or under cap_add in a stack file',
  ),
  'backup-without-data': invalidArgument(
    () =>
      'the label ruche.backup.schedule has nothing to back up: mount a named, writable local volume, or set the label ruche.backup.command',
  ),
  'snapshots-global': invalidArgument(
    ({ label }: { label: string }) => `the label ${label} does not work with a global service: use the replicated mode`,
  ),
  'snapshots-without-data': invalidArgument(
    ({ label }: { label: string }) =>
      `the label ${label} needs a named, writable local volume: host paths, network volumes and the volumes of plugins cannot have snapshots`,
  ),
  'interval-without-snapshots': invalidArgument(
    () =>
      'a continuous backup needs snapshots, which are turned off: remove that setting, or use a schedule such as "@daily"',
  ),
  'interval-with-rebuild': invalidArgument(
    () =>
      'a continuous backup does not work with ruche.volume.rebuild, because the files of one member cannot be restored: use a schedule such as "@daily"',
  ),
  'standby-impossible': invalidArgument(
    ({ obstacle }: { obstacle: string }) =>
      `the label ruche.volume.standby does not work with a service that ${obstacle}`,
  ),
  'snapshots-driver-options': invalidArgument(
    ({ path }: { path: string }) =>
      `the label ruche.volume.snapshots does not work with the volume at ${path}, which has driver options: use a volume without options, or list that path in ruche.volume.ignore`,
  ),
  'affinity-global': invalidArgument(
    () =>
      'a global service runs on every node, so it cannot have ruche.placement.with or ruche.placement.apart, or name a node in ruche.placement.node: use a constraint, or set the label on the other service',
  ),
  'canary-unsupported': invalidArgument(
    ({ reason }: { reason: string }) => `this service cannot have the label ruche.update.canary: ${reason}`,
  ),
  'label-needs-label': invalidArgument(
    ({ label, required }: { label: string; required: string }) =>
      `the label ${label} has no effect without the label ${required}`,
  ),
  'schedule-unsupported': invalidArgument(
    ({ reason }: { reason: string }) => `this service cannot have this ruche.cron.schedule: ${reason}`,
  ),
  'exclusive-unsupported': invalidArgument(
    ({ reason }: { reason: string }) => `this service cannot have the label ruche.unreachable.action=stop: ${reason}`,
  ),
  'autoscale-unsupported': invalidArgument(
    ({ reason }: { reason: string }) => `this service cannot be autoscaled: ${reason}`,
  ),
  'label-wrong-scope': invalidArgument(
    ({ label, found, expected }: { label: string; found: LabelScope; expected: LabelScope }) =>
      `label ${label} has no effect on a ${found}: set it ${whereToSetLabels[expected]}`,
  ),
  'label-value-invalid': invalidArgument(
    ({
      label,
      value,
      expected,
      reason,
    }: {
      label: string;
      value: string;
      expected: string;
      reason?: string | undefined;
    }) =>
      `label ${label} must be ${expected}, not ${JSON.stringify(value)}${reason === undefined ? '' : `: ${reason}`}`,
  ),

  // Nodes, secrets, configs.
  'node-role-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid Role: ${JSON.stringify(value)}`,
  },
  'node-availability-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid Availability: ${JSON.stringify(value)}`,
  },
  'secret-data-size': invalidArgument(() => 'secret data must be larger than 0 and less than 512000 bytes'),
  'secret-driver-name': invalidArgument(() => 'secret driver must have a name'),
  'secret-driver-unknown': {
    kind: 'internal',
    rpc: 'Unknown',
    message: ({ name }: { name: string }) => `plugin ${JSON.stringify(name)} not found`,
  },
  'config-data-size': invalidArgument(() => 'config data must be larger than 0 and less than 1024000 bytes'),
  'only-labels': invalidArgument(() => 'only updates to Labels are allowed'),
  'object-in-use': invalidArgument(
    ({ object, name, services }: { object: string; name: string; services: readonly string[] }) =>
      `${object} '${name}' is in use by the following service${services.length > 1 ? 's' : ''}: ${services.join(', ')}`,
  ),

  // Networks.
  'subnet-invalid': {
    kind: 'internal',
    message: ({ subnet }: { subnet: string }) => `Invalid subnet ${subnet} : invalid CIDR address: ${subnet}`,
  },
  'ip-range-invalid': invalidArgument(({ range }: { range: string }) => `ipam configuration: invalid range ${range}`),
  'ip-range-outside': invalidArgument(
    ({ subnet, range }: { subnet: string; range: string }) =>
      `ipam configuration: subnet ${subnet} does not contain range ${range}`,
  ),
  'gateway-invalid': invalidArgument(
    ({ gateway }: { gateway: string }) => `ipam configuration: invalid gateway ${gateway}`,
  ),
  'gateway-outside': invalidArgument(
    ({ subnet, gateway }: { subnet: string; gateway: string }) =>
      `ipam configuration: subnet ${subnet} does not contain gateway ${gateway}`,
  ),
  'ipam-driver-unknown': invalidArgument(({ name }: { name: string }) => `error during lookup of plugin ${name}`),
  'network-driver-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) => `plugin ${JSON.stringify(name)} not found`,
  },
  'network-config-twice': {
    kind: 'forbidden',
    message: () => 'user specified configurations are not supported if the network depends on a configuration network',
  },
  'network-config-operator': {
    kind: 'forbidden',
    message: () =>
      'configuration network can only contain network specific fields. Network operator fields like [ ingress | internal | attachable | scope ] are not supported.',
  },
  'network-config-chain': {
    kind: 'forbidden',
    message: () => 'a configuration network cannot depend on another configuration network',
  },
  'network-scope-downgrade': {
    kind: 'forbidden',
    message: () => 'cannot downgrade network scope for overlay networks',
  },
  'vxlan-id-invalid': invalidArgument(
    ({ value, last }: { value: string; last: number }) =>
      `network: invalid VXLAN ID ${JSON.stringify(value)}: use a comma-separated list of numbers from 1 to ${last}`,
  ),
  'ingress-attachable': invalidArgument(() => 'ingress network cannot be attachable'),
  'ingress-not-global': { kind: 'forbidden', message: () => 'Ingress network can only be global scope network' },

  // Swarm settings.
  'certificate-expiry-too-short': invalidArgument(() => 'minimum certificate expiry time is: 1h0m0s'),
  'heartbeat-negative': invalidArgument(() => 'heartbeat time period cannot be a negative duration'),
  'signing-certificate-missing': invalidArgument(
    () => 'if a signing CA key is provided, the signing CA cert must also be provided',
  ),
  'external-ca-protocol': {
    kind: 'invalid',
    message: ({ value }: { value: string }) => `invalid protocol: ${JSON.stringify(value)}`,
  },
  'init-settings-invalid': {
    kind: 'internal',
    message: ({ reason }: { reason: string }) => `error updating cluster settings: ${reason}`,
  },
  'init-availability': {
    kind: 'internal',
    message: ({ value }: { value: string }) => `invalid Availability: ${JSON.stringify(value)}`,
  },
  'data-path-port-invalid': {
    kind: 'internal',
    message: ({ port }: { port: number }) => `Datapath port number is not in valid range (1024-49151) : ${port}`,
  },
  'subnet-size-invalid': {
    kind: 'internal',
    message: ({ size }: { size: number }) => `subnet size is out of range: ${size}`,
  },
  'address-pool-invalid': {
    kind: 'internal',
    message: ({ pool }: { pool: string }) => `invalid base pool ${pool}: invalid CIDR address: ${pool}`,
  },
  'address-pool-too-small': {
    kind: 'internal',
    message: ({ pool, size }: { pool: string; size: number }) =>
      `invalid CIDR: ${JSON.stringify(pool)}. Subnet size is too small for pool: ${size}`,
  },
  'swarm-locked': {
    kind: 'unavailable',
    message: () =>
      `Swarm is encrypted and needs to be unlocked before it can be used. Please use ${quoteCommand({ Kind: 'unlock-manager' })} to unlock it.`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    model: CodeOf<typeof modelError>;
  }
}
