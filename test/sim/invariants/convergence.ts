import { WAITING_MESSAGE } from '../../../src/control/index.ts';
import { factsOfNetwork, toldNetworks } from '../../../src/manager/index.ts';
import {
  compareStates,
  desiredReplicas,
  equalCanonical,
  isJob,
  isTerminal,
  matchesConstraints,
  maxConcurrent,
  type NetworkFact,
  type Node,
  networkFactKey,
  parseConstraints,
  type Service,
  serviceModeKind,
  TASK_ID_LABEL,
  type Task,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { getsDone, runsOn } from '../world/images.ts';
import type { World } from '../world/world.ts';
import { freeIn } from './no-stuck-waiter.ts';
import { placeText } from './slots.ts';

/** Roll-outs that go on, so that the cluster is not where it is going. */
const underWay: ReadonlySet<string> = new Set(['updating', 'rollback_started']);

/** What the cluster is not yet, but for what nodes know of networks: one sentence; nothing where it is as its specs say. */
export function convergence(world: World): string | undefined {
  const view = world.view();
  if (view === undefined) return 'no manager serves';
  const { newest } = world.ledger;
  if (view.index < newest) return `the store is at entry ${view.index}, and clients were told of ${newest}`;
  for (const node of view.list('node'))
    if (node.Status.State !== 'ready') return `node ${node.Description?.Hostname} is ${node.Status.State}`;
  const able = Math.min(...[...world.hosts.values()].map(({ runs }) => runs.NewestLevel));
  const level = view.cluster()?.Internal.FeatureLevel;
  if (level !== able) return `the feature level is ${level}, and all can do ${able}`;
  for (const service of view.list('service')) {
    const missing = missingOf(view, service);
    if (missing !== undefined) return `service ${service.Spec.Name}: ${missing}`;
  }
  return containersMissing(world, view);
}

function missingOf(view: View, service: Service): string | undefined {
  if (isJob(service.Spec)) return undone(view, service);
  const state = service.UpdateStatus?.State;
  const tasks = [...view.tasksOfService(service.ID)];
  const live = tasks.filter(({ DesiredState }) => DesiredState === 'running' || DesiredState === 'ready');
  const isSteady =
    live.every((task) => runsOn(imageOfTask(view, task))) &&
    runsOn(service.Spec.TaskTemplate?.ContainerSpec?.Image ?? '');
  if (!isSteady) return undefined;
  // There may be less room than services reserve; then it is said, and what waits for it waits.
  if (live.some(({ Status }) => isWithoutRoom(Status))) return undefined;
  if (state !== undefined && underWay.has(state)) return `is ${state}: ${service.UpdateStatus?.Message ?? ''}`;
  const image = service.Spec.TaskTemplate?.ContainerSpec?.Image ?? '';
  // Where attempts are counted, a slot whose new task used them all up keeps the old one.
  const isLeft = isHeldUp(service) || !restartsAlways(service);
  const old = isLeft ? undefined : live.find((task) => imageOfTask(view, task) !== image);
  if (old !== undefined) return `task ${old.ID} is of ${imageOfTask(view, old)}, not of ${image}`;
  const bare = networkWithoutVip(view, service);
  if (bare !== undefined) return `has no virtual address in ${bare}`;
  if (restartsAlways(service)) {
    const wanted = wantedTasks(view, service);
    if (live.length !== wanted) return `has ${live.length} of ${wanted} tasks`;
  }
  const waiting = live.find(({ Status }) => Status.State !== 'running');
  if (waiting !== undefined)
    return `task ${waiting.ID} is ${waiting.Status.State}, ${waiting.Status.Err ?? waiting.Status.Message}`;
  const leftover = tasks.find(
    ({ DesiredState, Status }) => compareStates(DesiredState, 'shutdown') >= 0 && !isTerminal(Status.State),
  );
  return leftover === undefined
    ? undefined
    : `task ${leftover.ID} is still ${leftover.Status.State}, desired ${leftover.DesiredState}`;
}

/** A job is done when its present run has its completions; one that fails for good, or waits for room, never is. */
function undone(view: View, service: Service): string | undefined {
  const { Condition = 'any', MaxAttempts = 0 } = service.Spec.TaskTemplate?.RestartPolicy ?? {};
  const repeats = Condition !== 'none' && Number(MaxAttempts) === 0;
  const image = service.Spec.TaskTemplate?.ContainerSpec?.Image ?? '';
  const isGlobal = serviceModeKind(service.Spec) === 'global-job';
  if (!repeats || !getsDone(image) || (!isGlobal && maxConcurrent(service.Spec) === 0)) return undefined;
  const tasks = [...view.tasksOfService(service.ID)];
  if (tasks.some(({ Status }) => isWithoutRoom(Status))) return undefined;
  const nodes = isGlobal ? nodesFor(view, service) : undefined;
  const wanted = nodes?.length ?? desiredReplicas(service.Spec);
  const run = service.JobStatus?.JobIteration.Index;
  // What was done on a node that the constraints exclude since then counts no more.
  const counts = ({ NodeID }: Task) => nodes === undefined || nodes.some(({ ID }) => ID === NodeID);
  const done = tasks.filter(
    (task) => task.JobIteration?.Index === run && task.Status.State === 'complete' && counts(task),
  );
  const places = new Set(done.map((task) => placeText(view, task)));
  if (places.size !== wanted) return `has ${places.size} of ${wanted} completions`;
  const leftover = tasks.find(({ Status }) => !isTerminal(Status.State));
  return leftover === undefined ? undefined : `task ${leftover.ID} is still ${leftover.Status.State}`;
}

/** Waits for a node that may take it, or for addresses and ports: whether in vain is another invariant's to see. */
function isWithoutRoom({ State, Message, Err = '' }: Task['Status']): boolean {
  if (State === 'new') return Message === WAITING_MESSAGE;
  return State === 'pending' && Err !== '';
}

/** Paused until somebody says how to go on: some slots are of the spec before. */
function isHeldUp({ UpdateStatus }: Service): boolean {
  return UpdateStatus?.State === 'paused' || UpdateStatus?.State === 'rollback_paused';
}

/** A network of the service in which it should have a virtual address. It gets all that it lacks at once, so none while one of them is full. */
function networkWithoutVip(view: View, { Spec, Endpoint }: Service): string | undefined {
  const given = new Set<string>((Endpoint?.VirtualIPs ?? []).map(({ NetworkID }) => NetworkID));
  const bare = (Spec.TaskTemplate?.Networks ?? []).flatMap(({ Target = '' }) =>
    given.has(Target) ? [] : (view.get('network', Target) ?? []),
  );
  return bare.some((network) => freeIn(view, network) <= 0) ? undefined : bare[0]?.Spec.Name;
}

/** Where the policy forbids a restart a slot may rightly have nothing that runs. */
function restartsAlways({ Spec }: Service): boolean {
  const { Condition = 'any', MaxAttempts = 0 } = Spec.TaskTemplate?.RestartPolicy ?? {};
  return Condition === 'any' && Number(MaxAttempts) === 0;
}

function wantedTasks(view: View, service: Service): number {
  return serviceModeKind(service.Spec) === 'replicated'
    ? desiredReplicas(service.Spec)
    : nodesFor(view, service).length;
}

function nodesFor(view: View, service: Service): readonly Node[] {
  const constraints = parseConstraints(service.Spec.TaskTemplate?.Placement?.Constraints ?? []);
  return [...view.list('node')].filter((node) => matchesConstraints(constraints, node));
}

function imageOfTask(view: View, task: Task): string {
  return view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec.ContainerSpec?.Image ?? '';
}

/** Every node knows of its networks what it has to, and nothing that is over or no use to it. */
export function networksUnknown(world: World): string | undefined {
  const view = world.view();
  if (view === undefined) return undefined;
  for (const host of world.hosts.values()) {
    const wanted = new Map<string, NetworkFact>();
    for (const network of toldNetworks(view, view.get('node', host.nodeId)))
      for (const fact of factsOfNetwork(view, network, host.nodeId)) wanted.set(networkFactKey(fact), fact);
    for (const [key, fact] of wanted)
      if (!equalCanonical(host.networkFacts.get(key), fact))
        return `${host.name} knows of ${key}: ${JSON.stringify(host.networkFacts.get(key))}, not ${JSON.stringify(fact)}`;
    for (const key of host.networkFacts.keys()) if (!wanted.has(key)) return `${host.name} still knows of ${key}`;
  }
  return undefined;
}

/** Store and machines agree: what is said to run has a container that runs, and nothing else does. */
function containersMissing(world: World, view: View): string | undefined {
  const running = new Set<string>();
  for (const host of world.hosts.values()) {
    for (const container of host.engine.containers()) {
      const id = container.create.Labels?.[TASK_ID_LABEL] ?? '';
      const task = view.get('task', id);
      if (task === undefined) return `${host.name} still has ${container.name}, whose task is gone`;
      if (!container.isRunning) continue;
      if (compareStates(task.DesiredState, 'shutdown') >= 0)
        return `${host.name} still runs ${container.name}, desired ${task.DesiredState}`;
      if (container.inspect().State.Health?.Status === 'unhealthy')
        return `${host.name} still runs ${container.name}, which is unhealthy`;
      if (task.NodeID !== host.nodeId) return `${host.name} runs ${container.name}, whose task is elsewhere`;
      running.add(id);
    }
  }
  for (const task of view.list('task')) {
    const image = imageOfTask(view, task);
    if (task.Status.State === 'running' && runsOn(image) && !running.has(task.ID))
      return `task ${task.ID} is said to run and has no container`;
  }
  return undefined;
}
