import { Refusal } from '../../base/index.ts';
import type { ContainerInspect, Engine } from '../../engine/index.ts';
import { compareTimestamps, type PortConfig, TASK_ID_LABEL, type TaskId } from '../../model/index.ts';

/** An engine tells of its containers from memory. */
const LIST_TIMEOUT_MS = 10_000;

/** For a running container that it did not show in time, ms: what that was given is asked for only once, and lost if it is not learnt now. */
const SHOW_TIMEOUT_MS = 30_000;

export type Containers = Pick<Engine, 'listContainers' | 'inspectContainer'>;

/** The ports of this machine that lead to the containers of tasks, as `portsOf` finds them there. */
export function portsOfTasks(
  engine: Containers,
  portsOf: (container: ContainerInspect) => readonly PortConfig[],
): Promise<ReadonlyMap<TaskId, readonly PortConfig[]>> {
  return byTask(engine, (container) => {
    const ports = portsOf(container);
    return ports.length === 0 ? undefined : ports;
  });
}

interface OnBridge {
  readonly bridge?: { readonly IPAMConfig?: { readonly IPv4Address?: string } };
}

/** The addresses that containers of tasks without networks were made with, running or not; the youngest first. */
export function addressesOfTasks(engine: Containers): Promise<ReadonlyMap<TaskId, string>> {
  // The shape is the Engine API's.
  return byTask(
    engine,
    ({ NetworkSettings }) => (NetworkSettings?.Networks as OnBridge | undefined)?.bridge?.IPAMConfig?.IPv4Address,
  );
}

async function byTask<Given>(
  engine: Containers,
  read: (container: ContainerInspect) => Given | undefined,
): Promise<ReadonlyMap<TaskId, Given>> {
  const listed = await engine.listContainers(TASK_ID_LABEL, AbortSignal.timeout(LIST_TIMEOUT_MS));
  const containers = await Promise.all(listed.map((container) => inFull(engine, container)));
  return new Map(
    containers
      .toSorted((a, b) => compareTimestamps(b.Created, a.Created))
      .flatMap((container) => {
        const given = read(container);
        // The agent gave its containers this label.
        return given === undefined ? [] : [[container.Config.Labels?.[TASK_ID_LABEL] as TaskId, given]];
      }),
  );
}

/** As it was listed where the engine does not show it at all: it must not keep all other tasks from their networks. */
async function inFull(engine: Containers, listed: ContainerInspect): Promise<ContainerInspect> {
  if (listed.HostConfig !== undefined || !listed.State.Running) return listed;
  const late = AbortSignal.timeout(SHOW_TIMEOUT_MS);
  try {
    return (await engine.inspectContainer(listed.Id, late)) ?? listed;
  } catch (error) {
    if (late.aborted || (error instanceof Refusal && error.code === 'engine-said-failed')) return listed;
    throw error;
  }
}
