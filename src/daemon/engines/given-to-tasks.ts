import type { ContainerInspect, Engine } from '../../engine/index.ts';
import { type PortConfig, TASK_ID_LABEL, type TaskId } from '../../model/index.ts';

/** An engine tells of its containers from memory. */
const LIST_TIMEOUT_MS = 10_000;

/** The ports of this machine that lead to the containers of tasks, as `portsOf` finds them there. */
export async function portsOfTasks(
  engine: Pick<Engine, 'listContainers'>,
  portsOf: (container: ContainerInspect) => readonly PortConfig[],
): Promise<ReadonlyMap<TaskId, readonly PortConfig[]>> {
  const containers = await engine.listContainers(TASK_ID_LABEL, AbortSignal.timeout(LIST_TIMEOUT_MS));
  return new Map(
    containers.flatMap((container) => {
      const ports = portsOf(container);
      // The agent gave its containers this label.
      return ports.length === 0 ? [] : [[container.Config.Labels?.[TASK_ID_LABEL] as TaskId, ports]];
    }),
  );
}
