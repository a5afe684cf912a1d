import type { ContainerInspect, Engine } from '../../engine/index.ts';
import { compareTimestamps, type PortConfig, TASK_ID_LABEL, type TaskId } from '../../model/index.ts';

/** An engine tells of its containers from memory. */
const LIST_TIMEOUT_MS = 10_000;

/** The ports of this machine that lead to the containers of tasks, as `portsOf` finds them there. */
export function portsOfTasks(
  engine: Pick<Engine, 'listContainers'>,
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
export function addressesOfTasks(engine: Pick<Engine, 'listContainers'>): Promise<ReadonlyMap<TaskId, string>> {
  // The shape is the Engine API's.
  return byTask(
    engine,
    ({ NetworkSettings }) => (NetworkSettings?.Networks as OnBridge | undefined)?.bridge?.IPAMConfig?.IPv4Address,
  );
}

async function byTask<Given>(
  engine: Pick<Engine, 'listContainers'>,
  read: (container: ContainerInspect) => Given | undefined,
): Promise<ReadonlyMap<TaskId, Given>> {
  const containers = await engine.listContainers(TASK_ID_LABEL, AbortSignal.timeout(LIST_TIMEOUT_MS));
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
