import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { messageOf } from '../base/index.ts';
import { callApi, type DaemonAddress, fetchApi } from '../client/index.ts';
import { v1 } from '../contract/index.ts';
import type { NetworkSpec, Node, Service, ServiceSpec, Task } from '../model/index.ts';
import { COMMAND, quoteCommand } from '../model/index.ts';
import { migrateError } from './errors.ts';
import { hostnameOf, type Inventory, type ListedNetwork, portableNetwork, type SourceNode } from './inventory.ts';
import { type ImportOptions, planImport, type RequiredVolume, type Target } from './plan.ts';

/** How long the import waits for the scheduler's first decisions, in milliseconds. */
const PLACEMENT_WAIT_MS = 10_000;
const POLL_MS = 250;

interface Context {
  readonly daemon: DaemonAddress;
  readonly target: Target;
  readonly signal: AbortSignal;
  readonly progress: (line: string) => void;
}

/**
 * Creates the objects of an export in a Ruche cluster. An object whose name exists is left unchanged, so an interrupted import can be
 * repeated. Rejects before the first change if the plan has problems. A rejected service does not stop the others.
 */
export async function importInventory(
  daemon: DaemonAddress,
  source: Inventory,
  options: ImportOptions & Pick<Context, 'signal' | 'progress'>,
): Promise<void> {
  const { signal, progress, skip } = options;
  const target = await readTarget(daemon);
  const plan = planImport(source, target, options);
  const problems = [...plan.problems, ...(await findMissingVolumes(daemon, plan.volumes, signal))];
  if (problems.length > 0) throw migrateError('import-blocked', { problems });
  for (const warning of plan.warnings) progress(`warning: ${warning}`);
  const context = { daemon, target, signal, progress };
  try {
    for (const node of currentNodes(source)) await updateNode(context, node, plan.nodes.get(node.ID));
    await createNetworks(
      context,
      source.networks.filter(({ Name = '' }) => !skip.includes(Name)),
    );
    for (const config of source.configs) required(await create(context, 'config', config));
    for (const secret of source.secrets) {
      if (secret.Data || target.secrets.has(secret.Name)) required(await create(context, 'secret', secret));
      else progress(`secret ${secret.Name}: skipped, because the export does not have its value`);
    }
    const rejections: string[] = [];
    for (const {
      spec: { Name = '' },
    } of source.services) {
      const spec = plan.services.find((each) => each.Name === Name);
      if (spec !== undefined) rejections.push((await create(context, 'service', withNewIds(spec, target))) ?? '');
      else if (target.services.has(Name)) progress(`service ${Name}: exists, and was left unchanged`);
      else
        progress(
          `service ${Name}: skipped${skip.includes(Name) ? '' : ', because it runs only once; add --run-jobs to create and run it'}`,
        );
    }
    for (const warning of await findUnplaced(context, plan.services)) progress(`warning: ${warning}`);
    required(rejections.filter(Boolean).join('\n'));
  } catch (cause) {
    throw migrateError('import-incomplete', { reason: messageOf(signal.reason ?? cause), cause });
  }
}

/** Asks each node for its volumes. A node that does not answer counts as a problem. */
async function findMissingVolumes(
  daemon: DaemonAddress,
  volumes: readonly RequiredVolume[],
  signal: AbortSignal,
): Promise<string[]> {
  const problems = new Set<string>();
  for (const [node, expected] of Map.groupBy(volumes, (volume) => volume.node)) {
    const hostname = hostnameOf(node);
    const response = await callApi(daemon, `/volumes?node=${node.ID}`, { signal });
    if (!response.ok) {
      problems.add(`The volumes of ${hostname} cannot be checked: ${response.message}`);
      continue;
    }
    const { Volumes } = response.body as { Volumes: { Name: string }[] | null }; // The cast follows the Engine API.
    const existing = new Set(Volumes?.map(({ Name }) => Name));
    for (const { name, service } of expected.filter((volume) => !existing.has(volume.name)))
      problems.add(
        `${hostname} has no volume ${name}, so ${service} would start without its data. Copy the volume. To start empty on purpose, create it there with "${COMMAND.dockerVolumeCreate}".`,
      );
  }
  return [...problems];
}

/** Waits until the scheduler has looked at the tasks of the new services, and describes those that have no node. */
async function findUnplaced({ daemon, target, signal }: Context, specs: readonly ServiceSpec[]): Promise<string[]> {
  const created = specs.flatMap(({ Name = '' }) => {
    const id = target.services.get(Name);
    return id === undefined ? [] : { id, name: Name };
  });
  const isUndecided = ({ Status: { State, Err } }: Task) => (State === 'new' || State === 'pending') && !Err;
  const deadline = performance.now() + PLACEMENT_WAIT_MS;
  while (created.length > 0 && performance.now() < deadline) {
    await sleep(POLL_MS, undefined, { signal });
    if (!(await fetchApi<Task[]>(daemon, '/tasks', { signal })).some(isUndecided)) break;
  }
  const warnings: string[] = [];
  for (const { id, name } of created) {
    const { Problems } = await fetchApi(daemon, v1('GET /services/{id}/explanation', { id }), { signal });
    const problem = Problems.find(({ Reason }) => Reason === 'placement');
    if (problem !== undefined)
      warnings.push(
        `${name} cannot be placed: ${problem.Message}. See ${quoteCommand({ Kind: 'explain', Service: name })}.`,
      );
  }
  return warnings;
}

async function readTarget(daemon: DaemonAddress): Promise<Target> {
  const { Version } = await fetchApi<{ Version: string }>(daemon, '/version');
  if (!Version.includes('+ruche')) throw migrateError('import-target-is-docker');
  const ids = async (kind: string) =>
    new Map((await fetchApi<Service[]>(daemon, `/${kind}`)).map(({ ID, Spec }) => [Spec.Name, ID]));
  return {
    nodes: await fetchApi<Node[]>(daemon, '/nodes'),
    networks: new Map((await swarmNetworks(daemon)).map(({ Id, Name }) => [Name, Id])),
    secrets: await ids('secrets'),
    configs: await ids('configs'),
    services: await ids('services'),
  };
}

async function swarmNetworks(daemon: DaemonAddress): Promise<ListedNetwork[]> {
  return (await fetchApi<ListedNetwork[]>(daemon, '/networks')).filter(({ Scope }) => Scope === 'swarm');
}

/** A host that has left the Swarm and joined it again also has an obsolete node, which is down. */
function currentNodes({ nodes }: Inventory): SourceNode[] {
  const ready = new Set(nodes.filter(({ Status }) => Status.State === 'ready').map(hostnameOf));
  return nodes.filter((node) => node.Status.State === 'ready' || !ready.has(hostnameOf(node)));
}

/** Adds the missing labels. The availability is copied only to a cluster without services, where a drain stops nothing. */
async function updateNode(
  { daemon, target, signal, progress }: Context,
  old: SourceNode,
  node: SourceNode | undefined,
): Promise<void> {
  const name = hostnameOf(old);
  if (node === undefined)
    return progress(`node ${name}: not in this cluster; to copy its labels to another node, add --node ${name}=NEW`);
  const { Spec, Version } = await fetchApi<Node>(daemon, `/nodes/${node.ID}`, { signal });
  const { Availability } = target.services.size === 0 && Spec.Availability === 'active' ? old.Spec : Spec;
  const body = { ...Spec, Availability, Labels: { ...old.Spec.Labels, ...Spec.Labels } };
  if (isDeepStrictEqual(body, Spec)) return;
  await fetchApi(daemon, `/nodes/${node.ID}/update?version=${Version.Index}`, { body, signal });
  progress(`node ${hostnameOf(node)}: has the labels of ${name}, and its availability is ${Availability}`);
}

/** Keeps the subnets, because access rules often name them. The ingress network is replaced only in a cluster without services. */
async function createNetworks(context: Context, networks: readonly NetworkSpec[]): Promise<void> {
  const { daemon, target, signal, progress } = context;
  const exported = networks.find(({ Ingress }) => Ingress);
  const ingress = (await swarmNetworks(daemon)).find(({ Ingress }) => Ingress);
  const settings = ({ IPAM, Options }: NetworkSpec) => [IPAM?.Config?.map(({ Subnet }) => Subnet), Options];
  const isReplaced =
    exported &&
    ingress &&
    target.services.size === 0 &&
    !isDeepStrictEqual(settings(exported), settings(portableNetwork(ingress)));
  if (isReplaced) {
    await fetchApi(daemon, `/networks/${ingress.Id}`, { method: 'DELETE', signal });
    target.networks.delete(ingress.Name);
  } else if (exported && ingress) target.networks.set(exported.Name, ingress.Id);
  // These are created last, so that they do not take the subnet of another network.
  const overlapping: NetworkSpec[] = [];
  for (const network of networks) {
    const rejection = await create(context, 'network', network);
    const overlap = network.Driver === 'overlay' && /subnet \S+ overlaps .*(?=: )/.exec(rejection ?? '')?.[0];
    if (overlap) {
      progress(`network ${network.Name}: gets a new subnet of the default size, because ${overlap}`);
      overlapping.push({ ...network, IPAM: {} });
    } else required(rejection);
  }
  for (const network of overlapping) required(await create(context, 'network', network));
}

/** Creates an object unless its name exists, and records its ID. Returns the reason if the manager rejects it. */
async function create(
  { daemon, target, signal, progress }: Context,
  kind: 'network' | 'secret' | 'config' | 'service',
  body: { readonly Name?: string },
): Promise<string | undefined> {
  const ids = target[`${kind}s`];
  if (ids.has(body.Name)) progress(`${kind} ${body.Name}: exists, and was left unchanged`);
  else {
    const response = await callApi(daemon, `/${kind}s/create`, { body, signal });
    if (!response.ok) return `failed to create the ${kind} ${body.Name}: ${response.message}`;
    const {
      Id = '',
      ID = Id,
      Warning,
      Warnings,
    } = response.body as { Id?: string; ID?: string; Warning?: string; Warnings?: string[] | null };
    ids.set(body.Name, ID);
    progress([`${kind} ${body.Name}: created`, Warning, ...(Warnings ?? [])].filter(Boolean).join('; '));
  }
  return undefined;
}

function required(rejection: string | undefined): void {
  if (rejection) throw migrateError('import-object-rejected', { rejection });
}

function withNewIds(spec: ServiceSpec, { secrets, configs }: Target): ServiceSpec {
  const container = spec.TaskTemplate?.ContainerSpec;
  const ContainerSpec = {
    ...container,
    Secrets: (container?.Secrets ?? []).map((each) => ({ ...each, SecretID: secrets.get(each.SecretName) ?? '' })),
    Configs: (container?.Configs ?? []).map((each) => ({ ...each, ConfigID: configs.get(each.ConfigName) ?? '' })),
  };
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
}
