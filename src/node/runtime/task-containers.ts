import { configuredPorts } from '../../agent/index.ts';
import type { ContainerInspect, Engine } from '../../engine/index.ts';
import {
  compareTimestamps,
  type EndpointRecord,
  type NetworkId,
  type NetworkRecord,
  type PortConfig,
  TASK_ID_LABEL,
  type TaskId,
} from '../../model/index.ts';
import type { RecoveredAllocations } from '../../network/index.ts';
import { nodeError } from '../errors.ts';

/** An engine lists containers from memory, so a short timeout is enough. */
const LIST_TIMEOUT_MS = 10_000;

export type Containers = Pick<Engine, 'listContainers'>;

/** Lists all task containers, running or not, newest first. */
export async function listTaskContainers(engine: Containers): Promise<readonly ContainerInspect[]> {
  const listed = await engine.listContainers(TASK_ID_LABEL, AbortSignal.timeout(LIST_TIMEOUT_MS));
  return listed.toSorted((a, b) => compareTimestamps(b.Created, a.Created));
}

/** Recovers the tasks' host ports: those that `portsOf` finds in use, and those configured on stopped containers. */
export function portsOfTasks(
  containers: readonly ContainerInspect[],
  portsOf: (container: ContainerInspect) => readonly PortConfig[],
): Required<Pick<RecoveredAllocations, 'hostPorts' | 'recoveredPorts'>> {
  const ifAny = (ports: readonly PortConfig[]) => (ports.length === 0 ? undefined : ports);
  return {
    hostPorts: byTask(containers, (container) => ifAny(portsOf(container))),
    recoveredPorts: byTask(containers, (container) =>
      container.State.Running ? undefined : ifAny(configuredPorts(container)),
    ),
  };
}

interface BridgeNetworks {
  readonly bridge?: { readonly IPAMConfig?: { readonly IPv4Address?: string } };
}

/** Recovers the bridge addresses that the containers of tasks without networks were created with. */
export function addressesOfTasks(containers: readonly ContainerInspect[]): ReadonlyMap<TaskId, string> {
  // This shape is defined by the Engine API.
  return byTask(
    containers,
    ({ NetworkSettings }) => (NetworkSettings?.Networks as BridgeNetworks | undefined)?.bridge?.IPAMConfig?.IPv4Address,
  );
}

function byTask<Value>(
  containers: readonly ContainerInspect[],
  read: (container: ContainerInspect) => Value | undefined,
): ReadonlyMap<TaskId, Value> {
  return new Map(
    containers.flatMap((container) => {
      const value = read(container);
      // The agent sets this label on all of its containers.
      return value === undefined ? [] : [[container.Config.Labels?.[TASK_ID_LABEL] as TaskId, value]];
    }),
  );
}

/** Returns the record of one of the node's networks, or throws if the node has not received it. */
export function requireNetwork(records: ReadonlyMap<string, EndpointRecord>, id: NetworkId): NetworkRecord {
  const record = records.get(id);
  if (record?.Kind === 'network') return record;
  throw nodeError('network-not-received', { id });
}

/**
 * Throws if a task needs a network other than ingress on a node without overlay support. Such a task is assigned only
 * if the node supported overlay networks earlier.
 */
export function requireNoOverlay(
  records: ReadonlyMap<string, EndpointRecord>,
  ids: readonly NetworkId[],
  reason: string,
): void {
  if (ids.some((id) => !requireNetwork(records, id).Ingress)) throw nodeError('overlay-unsupported', { reason });
}
