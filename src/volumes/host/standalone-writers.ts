/** A task follows its data to another node, but a standalone container does not. Its later writes would stay in an old copy. */
import { standbyHolder, taskIdOf, VOLUME_NAME } from '../../model/index.ts';
import { type HostEngines, inspectUsers } from './directories.ts';
import type { VolumeMark } from './marks.ts';
import type { ListedContainer } from './volume-engine.ts';

/** The default of `docker stop`. */
const STOP_GRACE_MS = 10_000;

/** What a node knows about one of its volumes. */
export interface LocalVolumeFacts {
  markOf(name: string): Promise<VolumeMark | undefined>;
  /** Reports whether a snapshot in the node's pool has this hold. */
  hasHold(holder: string): boolean;
  isBeingHandedOver(name: string): boolean;
}

/** Says why a container must not start, if it would write to a volume whose data can continue on another node. */
export async function findStrandedWrites(
  { Labels, Mounts }: ListedContainer,
  facts: LocalVolumeFacts,
): Promise<string | undefined> {
  if (taskIdOf(Labels ?? {}) !== undefined) return undefined;
  for (const { Name, RW } of Mounts) {
    if (!RW || Name === undefined || !VOLUME_NAME.test(Name)) continue;
    const mark = await facts.markOf(Name);
    if (mark?.IsSuperseded) return `volume ${Name} is an outdated copy of data that has moved to another node`;
    if (mark !== undefined && facts.hasHold(standbyHolder(mark.ID)))
      return `volume ${Name} can fail over to its standby`;
    if (facts.isBeingHandedOver(Name)) return `volume ${Name} has been copied for a move within the last minute`;
  }
  return undefined;
}

/**
 * Stops the standalone containers that still write to an outdated volume. Such a container has started before the volume
 * got its standby, or through its restart policy.
 */
export async function stopStrandedWriters(engines: HostEngines, name: string, signal: AbortSignal): Promise<void> {
  const writers = await inspectUsers(engines, name, 'writers', signal);
  const stranded = writers.filter(({ State, Config }) => State.Running && taskIdOf(Config.Labels) === undefined);
  await Promise.all(stranded.map(({ Id }) => engines.engine.stopContainer(Id, STOP_GRACE_MS, signal)));
}
