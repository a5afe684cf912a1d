import { portsMadeWith } from '../../agent/index.ts';
import type { ContainerInspect, Engine } from '../../engine/index.ts';
import {
  compareTimestamps,
  type NetworkFact,
  type NetworkFacts,
  type NetworkId,
  type PortConfig,
  TASK_ID_LABEL,
  type TaskId,
} from '../../model/index.ts';
import type { LeftTasks } from '../../network/index.ts';
import { nodeError } from '../errors.ts';

/** An engine tells of its containers from memory. */
const LIST_TIMEOUT_MS = 10_000;

export type Containers = Pick<Engine, 'listContainers'>;

/** Running or not, the youngest first. */
export async function containersOfTasks(engine: Containers): Promise<readonly ContainerInspect[]> {
  const listed = await engine.listContainers(TASK_ID_LABEL, AbortSignal.timeout(LIST_TIMEOUT_MS));
  return listed.toSorted((a, b) => compareTimestamps(b.Created, a.Created));
}

/** The ports of this machine that lead to those that run, as `portsOf` finds them there, and those that the others were made with. */
export function portsOfTasks(
  containers: readonly ContainerInspect[],
  portsOf: (container: ContainerInspect) => readonly PortConfig[],
): Required<Pick<LeftTasks, 'hostPorts' | 'promisedPorts'>> {
  const ifAny = (ports: readonly PortConfig[]) => (ports.length === 0 ? undefined : ports);
  return {
    hostPorts: byTask(containers, (one) => ifAny(portsOf(one))),
    promisedPorts: byTask(containers, (one) => (one.State.Running ? undefined : ifAny(portsMadeWith(one)))),
  };
}

interface OnBridge {
  readonly bridge?: { readonly IPAMConfig?: { readonly IPv4Address?: string } };
}

/** The addresses that those of tasks without networks were made with. */
export function addressesOfTasks(containers: readonly ContainerInspect[]): ReadonlyMap<TaskId, string> {
  // The shape is the Engine API's.
  return byTask(
    containers,
    ({ NetworkSettings }) => (NetworkSettings?.Networks as OnBridge | undefined)?.bridge?.IPAMConfig?.IPv4Address,
  );
}

function byTask<Given>(
  containers: readonly ContainerInspect[],
  read: (container: ContainerInspect) => Given | undefined,
): ReadonlyMap<TaskId, Given> {
  return new Map(
    containers.flatMap((container) => {
      const given = read(container);
      // The agent gave its containers this label.
      return given === undefined ? [] : [[container.Config.Labels?.[TASK_ID_LABEL] as TaskId, given]];
    }),
  );
}

/** What a node is told of one of its networks. */
export function toldNetwork(told: ReadonlyMap<string, NetworkFact>, id: NetworkId): NetworkFacts {
  const fact = told.get(id);
  if (fact?.Kind === 'network') return fact;
  throw nodeError('network-not-told', { id });
}

/** For a node without networks of the swarm, which is given tasks in any but that of published ports only if it had them before. */
export function requireNoOverlay(told: ReadonlyMap<string, NetworkFact>, ids: readonly NetworkId[], why: string): void {
  if (ids.some((id) => !toldNetwork(told, id).Ingress)) throw nodeError('overlay-missing', { why });
}
