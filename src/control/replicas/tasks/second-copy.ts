/**
 * Keeps a release from depending on an image that only one manager has.
 *
 * The new tasks of a deployment start while the image is still being copied to a second manager. If the first manager is
 * lost in that time, so is the image, and the release fails. That is harmless for as long as the old tasks run. Whatever stops
 * an old task for the new version, or reports the release as complete, therefore waits for the second copy.
 */
import type { Instant } from '../../../base/index.ts';
import {
  clockOffsetMs,
  localImageIds,
  type Node,
  parseInstant,
  type ReplicatedImage,
  type Service,
  type TaskTemplate,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** The longest wait for a second copy. The copying then continues, and the status shows it. */
export const SECOND_COPY_WAIT_MS = 30_000;

export const SECOND_COPY_MESSAGE = 'copying the new image to a second manager';

type Version = Pick<TaskTemplate, 'Spec' | 'Image'>;

/** Returns the managers that are expected to respond, as the leader last recorded it. */
export function availableManagers(view: View): Node[] {
  return [...view.find('node', 'has', 'managerStatus')].filter(
    ({ ManagerStatus }) => ManagerStatus?.Reachability !== 'unreachable',
  );
}

/** Returns the available managers that have a copy of an image. */
export function managersWithCopy(view: View, image: ReplicatedImage | undefined): Node[] {
  return availableManagers(view).filter(({ ID }) => image?.Spec.Copies.includes(ID));
}

/**
 * Reports whether there is no reason to wait for more copies of an image: it survives the loss of one manager, or every
 * available manager has either a copy or a failure.
 */
export function isReplicationSettled(view: View, id: string): boolean {
  const image = view.get('replicatedImage', id);
  if (image === undefined) return false;
  if (managersWithCopy(view, image).length >= 2) return true;
  const reported = [...image.Spec.Copies, ...image.Spec.Failures.map(({ NodeID }) => NodeID)];
  return availableManagers(view).every(({ ID }) => reported.includes(ID));
}

/**
 * Returns the time until which a version waits for second copies of its images, or undefined if it lacks none. The time may be past.
 * The wait begins with the first report about an image, which precedes the deployment of that image.
 */
export function secondCopyDeadline(view: View, version: Version): Instant | undefined {
  const images = localImageIds(version).flatMap((id) => view.get('replicatedImage', id) ?? []);
  const incomplete = images.filter(({ ID }) => !isReplicationSettled(view, ID));
  const reportTimes = incomplete.flatMap(({ CreatedAt }) => parseInstant(CreatedAt) ?? []);
  if (reportTimes.length === 0) return undefined;
  return Math.max(...reportTimes) - clockOffsetMs(view) + SECOND_COPY_WAIT_MS;
}

export function awaitsSecondCopy(view: View, version: Version, now: Instant): boolean {
  const deadline = secondCopyDeadline(view, version);
  return deadline !== undefined && now < deadline;
}

/** Returns the version that the new tasks of a service get. */
export function currentVersion({ Spec, Internal: { Image } }: Service): Version {
  return { Spec: Spec.TaskTemplate ?? {}, ...(Image && { Image }) };
}
