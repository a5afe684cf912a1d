import type { Static, TSchema } from 'typebox';
import { plainMessageOf, RucheError } from '../base/index.ts';
import {
  acceptContainerLabels,
  acceptNetworkSpec,
  acceptServiceSpec,
  checkEffective,
  DOCKER_SOCKETS,
  declaredAffinityOf,
  declaresSoleWriter,
  decodeJson,
  describeVolumes,
  findUnsupportedField,
  hasEncryptedOption,
  hasRequiredData,
  isJob,
  localVolumeMounts,
  type NetworkSpec,
  networkCreateSchema,
  serviceSpecSchema,
} from '../model/index.ts';
import { hostnameOf, type Inventory, type SourceNode, type SourceService } from './inventory.ts';
import { isReadable } from './secrets.ts';

const API_MINOR = 51;

/** An `error` prevents the import of its object. A `note` is a difference that may need attention. */
export interface Finding {
  readonly level: 'error' | 'note';
  readonly kind: 'swarm' | 'node' | 'network' | 'secret' | 'service';
  readonly name: string;
  readonly message: string;
}

type Remark = readonly [Finding['level'], string];

/** Lists what would fail or differ in Ruche, errors first. It applies the same validation as a manager. */
export function checkInventory(inventory: Inventory): Finding[] {
  const findings: Finding[] = [];
  const add = (kind: Finding['kind'], name: string | undefined, ...remarks: Remark[]) =>
    findings.push(...remarks.map(([level, message]) => ({ level, kind, name: name ?? '', message })));
  if (inventory.settings.length > 0)
    add('swarm', 'settings', [
      'note',
      `Set these options on the new cluster yourself: ${inventory.settings.join(' ')}`,
    ]);
  for (const node of inventory.nodes) {
    if (node.Description?.Platform?.OS === 'windows')
      add('node', hostnameOf(node), ['note', 'It runs Windows, so it cannot join a Ruche cluster.']);
    if (node.Status.State !== 'ready')
      add('node', hostnameOf(node), ['note', 'It is not ready. Its tasks may have moved away from their data.']);
    if (node.Spec.Availability === 'pause')
      add('node', hostnameOf(node), [
        'note',
        'It is paused. After the import, no task starts on it until you activate it.',
      ]);
    if (sharesHostname(node, inventory))
      add('node', hostnameOf(node), [
        'note',
        'Another node has this hostname. Rename one, because the import matches nodes by hostname.',
      ]);
  }
  for (const network of inventory.networks) add('network', network.Name, ...checkNetwork(network));
  for (const secret of inventory.secrets.filter((each) => !isReadable(each)))
    add('secret', secret.Name, [
      'note',
      'It has a driver or a template, so it cannot be exported. Create it in the new cluster before the import.',
    ]);
  for (const service of inventory.services)
    add('service', service.spec.Name, ...checkService(service), ...checkVolumes(service, inventory));
  return findings.sort((a, b) => a.level.localeCompare(b.level));
}

function sharesHostname(node: SourceNode, { nodes }: Inventory): boolean {
  return nodes.filter((each) => each.Status.State === 'ready' && hostnameOf(each) === hostnameOf(node)).length > 1;
}

function* checkNetwork(network: NetworkSpec): Generator<Remark> {
  yield* validate(networkCreateSchema, network, (spec) =>
    checkEffective(acceptNetworkSpec(spec, API_MINOR, () => true)),
  );
  if (hasEncryptedOption(network))
    yield ['note', 'Ruche encrypts it with WireGuard instead of IPsec, which needs other firewall ports.'];
  if (network.ConfigFrom?.Network)
    yield ['note', `Each node needs the config-only network ${network.ConfigFrom.Network}.`];
  if (network.Attachable)
    yield ['note', 'Standalone containers are not migrated. Create those that use this network again.'];
}

function* checkService({ spec, isUpdating, hasFinished }: SourceService): Generator<Remark> {
  const unsupported = findUnsupportedField(JSON.parse(JSON.stringify(spec), (_, value) => value ?? undefined));
  if (unsupported !== undefined) yield ['error', `Ruche does not support ${unsupported}.`];
  else
    yield* validate(serviceSpecSchema, spec, (decoded) => acceptContainerLabels(acceptServiceSpec(decoded, API_MINOR)));
  if (isUpdating) yield ['note', 'Its update is unfinished. After the import, all tasks have the newest spec.'];
  if (isJob(spec)) yield ['note', 'A job runs when it is created, so it is imported only with --run-jobs.'];
  else if (hasFinished) yield ['note', 'It has finished and would run again, so it is imported only with --run-jobs.'];
  const { ContainerSpec, LogDriver, Placement } = spec.TaskTemplate ?? {};
  // Swarm ignores these labels, so nobody has authorized what they do in Ruche.
  const options = Object.keys(ContainerSpec?.Labels ?? {}).filter((label) => label.startsWith('ruche.container.'));
  if (options.length > 0)
    yield [
      'error',
      `Its container labels ${options.join(', ')} have no effect in Swarm, but would change its containers here. Remove them, and add them again after the import if you need them.`,
    ];
  if (LogDriver?.Name && !/^(json-file|local|none|syslog|gelf|fluentd|journald)$/.test(LogDriver.Name))
    yield ['note', `The log driver ${LogDriver.Name} needs nodes that use the Docker Engine.`];
  if (JSON.stringify(Placement ?? {}).includes('engine.labels.'))
    yield ['note', 'Its placement uses engine labels. On a new machine, set them in the "labels" of the daemon.'];
  if (declaresSoleWriter(spec))
    yield [
      'note',
      'Unlike in Swarm, it is fenced, so that two tasks never write to its network volume. If they may, add the label ruche.unreachable.action=keep.',
    ];
  yield* checkMounts(spec);
}

function* checkMounts(spec: SourceService['spec']): Generator<Remark> {
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  for (const { Type, Source = '', Target, ReadOnly, VolumeOptions } of mounts) {
    const driver = VolumeOptions?.DriverConfig?.Name || 'local';
    if (DOCKER_SOCKETS.some((socket) => socket === Source)) yield ['note', `${Source} will serve Ruche's API.`];
    else if (Type === 'volume' && Source === '') yield ['note', `Its anonymous volume at ${Target} will be empty.`];
    else if (driver !== 'local') yield ['note', `Its nodes need the volume plugin ${driver}.`];
    else if (Type === 'bind' || (Source !== '' && ReadOnly))
      yield [
        'note',
        `The mount of ${Source} does not affect its placement. Every node that its constraints allow needs that content.`,
      ];
  }
}

function* checkVolumes({ spec, slots }: SourceService, inventory: Inventory): Generator<Remark> {
  const isRenumbered = spec.Mode?.Replicated === undefined || slots.some(({ slot }, at) => slot !== at + 1);
  for (const { Type, Source = '', VolumeOptions } of spec.TaskTemplate?.ContainerSpec?.Mounts ?? []) {
    const location = [Source, ...Object.values(VolumeOptions?.DriverConfig?.Options ?? {})].join(' ');
    if (/\.(Node|Service)\.ID\b/.test(location) || (isRenumbered && /\.Task\.Slot\b/.test(location)))
      yield [
        'error',
        `IDs and slot numbers change, so its tasks would not find ${Type === 'bind' ? 'path' : 'volume'} ${Source}. Move this service manually.`,
      ];
  }
  const names = localVolumeMounts(spec.TaskTemplate).map(({ Source = '' }) => Source);
  if (names.length === 0) return;
  const volumes = describeVolumes(names);
  const nodes = inventory.nodes.filter(({ ID }) => slots.some(({ nodeId }) => nodeId === ID));
  if (nodes.some((node) => sharesHostname(node, inventory)))
    yield ['error', 'Its data is on a node whose hostname is not unique. Rename the node before the export.'];
  const hosts = nodes.map(hostnameOf);
  yield [
    'note',
    hosts.length > 0
      ? `The data in ${volumes} is on ${hosts.join(', ')}. Its tasks will start there.`
      : `No task shows which node has ${volumes}. Add a constraint before it runs again.`,
  ];
  if (declaredAffinityOf(spec) === undefined && hasRequiredData(spec))
    yield [
      'note',
      `Unlike in Swarm, it waits for the node with ${volumes} instead of starting empty on another one. To let it move, add the label ruche.volume.affinity=prefer.`,
    ];
}

function* validate<T extends TSchema>(
  schema: T,
  spec: object,
  accept: (decoded: Static<T>) => unknown,
): Generator<Remark> {
  try {
    const decoded = decodeJson(schema, JSON.stringify(spec));
    accept(decoded);
    for (const path of droppedFields(spec, decoded, ''))
      yield ['note', `Ruche does not know the field ${path.slice(1)} and ignores it.`];
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    yield ['error', `Ruche rejects it: ${plainMessageOf(error)}`];
  }
}

/** A newer Docker Engine can have fields that decoding drops. */
function droppedFields(source: unknown, decoded: unknown, path: string): string[] {
  if (typeof source !== 'object' || source === null) return source && decoded === undefined ? [path] : [];
  return Object.entries(source).flatMap(([key, value]) =>
    droppedFields(value, (decoded as Record<string, unknown> | undefined)?.[key], `${path}.${key}`),
  );
}
