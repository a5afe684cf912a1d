import { expandTemplate } from '../go-template/index.ts';
import { COMMAND, localVolumeMounts, type ServiceSpec, serviceModeKind } from '../model/index.ts';
import { checkInventory } from './check.ts';
import { hostnameOf, type Inventory, runsOnce, type SourceNode, type SourceService } from './inventory.ts';

/** Matches the value of a constraint on the node ID. */
const NODE_ID = /(?<=^\s*node\.id\s*[=!]=\s*)\S+/i;

export interface ImportOptions {
  /** The hostnames of the new nodes, by the hostnames of the nodes that they replace. Other nodes keep their names. */
  readonly renames: ReadonlyMap<string, string>;
  /** The names of services and networks to leave out. */
  readonly skip: readonly string[];
  readonly runsJobs: boolean;
  /** Whether the user has copied the volumes to the nodes that cannot have them otherwise. */
  readonly hasCopiedVolumes: boolean;
}

/** The nodes of the new cluster, and the IDs of its other objects by name. */
export type Target = { readonly nodes: readonly SourceNode[] } & Readonly<
  Record<'networks' | 'secrets' | 'configs' | 'services', Map<string | undefined, string>>
>;

export interface ImportPlan {
  /** The new node for the ID of each old node that has one. */
  readonly nodes: ReadonlyMap<string | undefined, SourceNode>;
  /** The services to create. Their secrets and configs still have the old IDs. */
  readonly services: readonly ServiceSpec[];
  /** The volumes that must already exist, because their services would otherwise start empty. */
  readonly volumes: readonly RequiredVolume[];
  /** The reasons why the import must not start. */
  readonly problems: readonly string[];
  /** The services that will be created, but may not run where they did. */
  readonly warnings: readonly string[];
}

export interface RequiredVolume {
  readonly name: string;
  readonly node: SourceNode;
  readonly service: string;
}

/** Maps an export to the nodes of a cluster. This is a pure function. Services that already exist are left out. */
export function planImport(source: Inventory, target: Target, options: ImportOptions): ImportPlan {
  const { renames, skip } = options;
  const problems = [...unknownNames(source, target, options)];
  const ready = Map.groupBy(
    target.nodes.filter(({ Status }) => Status.State === 'ready'),
    hostnameOf,
  );
  const nodes = new Map<string | undefined, SourceNode>();
  for (const old of source.nodes) {
    const [node, other] = ready.get(renames.get(hostnameOf(old)) ?? hostnameOf(old)) ?? [];
    if (other !== undefined) problems.push(`Several nodes are named ${hostnameOf(other)}. Give each its own hostname.`);
    if (node !== undefined) nodes.set(old.ID, node);
  }
  const services = source.services.filter(
    (each) =>
      !target.services.has(each.spec.Name) &&
      !skip.includes(each.spec.Name ?? '') &&
      (options.runsJobs || !runsOnce(each)),
  );
  const networks = source.networks.filter(({ Name = '' }) => !target.networks.has(Name) && !skip.includes(Name));
  for (const { level, kind, name, message } of checkInventory({ ...source, services, networks }))
    if (level === 'error')
      problems.push(`The ${kind} ${name} cannot be imported. To leave it out, add --skip ${name}. ${message}`);
  for (const service of services) {
    problems.push(...dataProblems(service, source, nodes, options));
    for (const { SecretName } of service.spec.TaskTemplate?.ContainerSpec?.Secrets ?? [])
      if (!target.secrets.has(SecretName) && !source.secrets.some(({ Name, Data }) => Name === SecretName && Data))
        problems.push(
          `The export does not have the value of the secret ${SecretName}. Create it with "${COMMAND.secretCreate}".`,
        );
  }
  return {
    nodes,
    services: services.map((service) => place(service, nodes, renames)),
    problems: [...new Set([...problems, ...mergedVolumes(services, source, nodes)])],
    // An invalid template is one of the problems.
    volumes: problems.length > 0 ? [] : services.flatMap((service) => requiredVolumes(service, nodes)),
    warnings: [
      ...managerWarnings(source, target),
      ...services.flatMap((service) => [...placementWarnings(service, nodes)]),
    ],
  };
}

/** A name that contains an ID cannot be the same in another cluster, which `checkInventory` reports. */
function requiredVolumes({ spec, slots }: SourceService, nodes: ImportPlan['nodes']): RequiredVolume[] {
  const { Name: service = '', Labels = {} } = spec;
  const sources = localVolumeMounts(spec.TaskTemplate).flatMap(({ Source = '' }) =>
    /\.ID\b/.test(Source) ? [] : Source,
  );
  return slots.flatMap(({ slot, nodeId }) => {
    const node = nodes.get(nodeId);
    if (node === undefined) return [];
    const { Architecture = '', OS = '' } = node.Description?.Platform ?? {};
    const context = {
      Service: { ID: '', Name: service, Labels },
      Node: { ID: node.ID, Hostname: hostnameOf(node), Platform: { Architecture, OS } },
      Task: { ID: '', Name: '', Slot: slot === 0 ? node.ID : String(slot) },
    };
    return sources.map((source) => ({ name: expandTemplate(source, context), node, service }));
  });
}

function managerWarnings(source: Inventory, target: Target): string[] {
  const countIn = (nodes: readonly SourceNode[]) => nodes.filter(({ ManagerStatus }) => ManagerStatus).length;
  const [before, after] = [countIn(source.nodes), countIn(target.nodes)];
  if (after >= before) return [];
  return [
    `The Swarm had ${before} managers, but this cluster has ${after}. Add the others with "${COMMAND.nodeUpdate} --role manager".`,
  ];
}

function* placementWarnings({ spec, slots }: SourceService, nodes: ImportPlan['nodes']): Generator<string> {
  if (localVolumeMounts(spec.TaskTemplate).length > 0 && !slots.some(({ nodeId }) => nodeId))
    yield `The export does not show which node has the data of ${spec.Name}. Without a constraint, it can start with an empty volume.`;
  for (const constraint of spec.TaskTemplate?.Placement?.Constraints ?? []) {
    const id = NODE_ID.exec(constraint)?.[0];
    if (id !== undefined && !nodes.has(id))
      yield `The constraint "${constraint}" of ${spec.Name} names a node that is not in this cluster. Replace the constraint.`;
  }
}

/** Volumes of the same name on two machines become one if a single node replaces both. Two databases would then share their files. */
function* mergedVolumes(
  services: readonly SourceService[],
  source: Inventory,
  nodes: ImportPlan['nodes'],
): Generator<string> {
  const hostnames = new Map<string | undefined, string>(source.nodes.map((node) => [node.ID, hostnameOf(node)]));
  const origins = new Map<string, string | undefined>();
  const uses = services
    .filter(({ spec }) => serviceModeKind(spec).startsWith('replicated'))
    .flatMap(({ spec, slots }) =>
      localVolumeMounts(spec.TaskTemplate).flatMap(({ Source = '' }) =>
        slots.map((slot) => ({ ...slot, Source, Name: spec.Name })),
      ),
    );
  for (const { Name, Source, slot, nodeId } of uses) {
    const [node, from] = [nodes.get(nodeId), hostnames.get(nodeId)];
    if (node === undefined) continue;
    const key = [node.ID, Source, Source.includes('.Service.') && Name, Source.includes('.Task.Slot') && slot].join();
    const other = origins.get(key) ?? from;
    origins.set(key, other);
    if (other !== from)
      yield `${other} and ${from} each have a volume ${Source}, so ${hostnameOf(node)} cannot replace both. Correct --node, or add --skip ${Name}.`;
  }
}

function* unknownNames(source: Inventory, target: Target, { renames, skip }: ImportOptions): Generator<string> {
  for (const [from, to] of renames) {
    if (!source.nodes.some((node) => hostnameOf(node) === from))
      yield `The export has no node named ${from}. Correct --node.`;
    if (!target.nodes.some((node) => hostnameOf(node) === to))
      yield `This cluster has no node named ${to}. Correct --node.`;
  }
  const names = [...source.networks, ...source.services.map(({ spec }) => spec)].map(({ Name }) => Name);
  for (const name of skip)
    if (!names.includes(name)) yield `The export has no service or network named ${name}. Correct --skip.`;
}

/** A database that starts on an empty volume initializes it, so the import waits until the data is known to be in place. */
function* dataProblems(
  { spec, slots }: SourceService,
  source: Inventory,
  nodes: ImportPlan['nodes'],
  options: ImportOptions,
): Generator<string> {
  const mounts = localVolumeMounts(spec.TaskTemplate);
  if (mounts.length === 0) return;
  for (const old of source.nodes.filter(({ ID }) => slots.some(({ nodeId }) => nodeId === ID))) {
    const [node, name] = [nodes.get(old.ID), hostnameOf(old)];
    if (node === undefined)
      yield `The data of ${spec.Name} is on ${name}, which is not a ready node of this cluster. Join it, or name its replacement with --node ${name}=NEW.`;
    else if (hostnameOf(node) !== name && mounts.some(({ Source }) => Source?.includes('.Node.Hostname')))
      yield `A volume of ${spec.Name} is named after the host ${name}. Keep that hostname, or add --skip ${spec.Name} and move the service manually.`;
    else if (!options.hasCopiedVolumes && !isSameEngine(old, node))
      yield `The data of ${spec.Name} is on ${name}, but ${hostnameOf(node)} has another address or engine. Copy the volumes to it, and add --volumes-copied.`;
  }
}

function isSameEngine(old: SourceNode, node: SourceNode): boolean {
  // Swarm can report 0.0.0.0 as the address of its leader.
  const addressOf = ({ ManagerStatus, Status }: SourceNode) =>
    ManagerStatus?.Addr.replaceAll(/^\[|]?:\d+$/g, '') ?? Status.Addr;
  const isEmbedded = ({ Description }: SourceNode) => Description?.Engine?.EngineVersion?.includes('+ruche') === true;
  return addressOf(old) === addressOf(node) && isEmbedded(old) === isEmbedded(node);
}

/** Rewrites the constraints that name a node, and tells the scheduler where the data of each slot is. */
function place(
  { spec, slots }: SourceService,
  nodes: ImportPlan['nodes'],
  renames: ImportOptions['renames'],
): ServiceSpec {
  const { Placement } = spec.TaskTemplate ?? {};
  const Constraints = Placement?.Constraints?.map((constraint) =>
    constraint
      .replace(NODE_ID, (id) => nodes.get(id)?.ID ?? id)
      .replace(
        /(?<=^\s*node\.hostname\s*[=!]=\s*)\S+/i,
        (name) => [...renames].find(([old]) => old.toLowerCase() === name.toLowerCase())?.[1] ?? name,
      ),
  );
  const hosts = slots.map(({ nodeId }) => nodes.get(nodeId)?.Description?.Hostname ?? '');
  const hasData =
    hosts.some(Boolean) &&
    localVolumeMounts(spec.TaskTemplate).length > 0 &&
    serviceModeKind(spec).startsWith('replicated');
  return {
    ...spec,
    ...(hasData && { Labels: { ...spec.Labels, 'ruche.volume.nodes': hosts.join(',') } }),
    ...(Constraints && { TaskTemplate: { ...spec.TaskTemplate, Placement: { ...Placement, Constraints } } }),
  };
}
