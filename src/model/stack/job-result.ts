/** What a stack remembers of its jobs, because their tasks are deleted. See docs/design/replica-state.md. */
import { compareText, fnv1a64, type Instant } from '../../base/index.ts';
import { projectDirectories } from '../project/directories.ts';
import { type ImagePin, pinDigest } from '../spec/image.ts';
import type { TaskSpec } from '../spec/service-spec.ts';

/** What a job does. Its secrets and configs are left out, so that a rotation makes no new version. */
export interface JobVersion {
  /** A digest of the image's name, the command, the variables, the mounts and the project's files. */
  readonly Spec: string;
  /** The digest of the image. It is absent if its tag was not resolved. */
  readonly Image?: string;
}

/** The end of one run of a job, or of a service that may be a one-shot service. */
export interface JobResult {
  /** The name of the service. The result outlives the service. */
  readonly Service: string;
  readonly Version: JobVersion;
  /** `kept-running` means that the cluster had to stop it, so this version is a server or a worker. */
  readonly Outcome: 'completed' | 'failed' | 'kept-running';
  /** The store time at which its last task ended. */
  readonly At: Instant;
  /** The generation of each volume of the stack that a completed run has found, by the ID of the volume's record. */
  readonly Data?: Readonly<Record<string, number>>;
}

/** The result is stored, so it must never change for the same spec. */
export function jobVersionOf(task: TaskSpec | undefined, pin: ImagePin | undefined): JobVersion {
  const { Image = '', Command = [], Args = [], Env = [], User = '', Dir = '', Mounts = [] } = task?.ContainerSpec ?? {};
  const mounts = Mounts.map(({ Source = '', Target = '' }) => `${Target} ${Source}`);
  const files = projectDirectories(task).map(({ Path, Image: files = '' }) => `${Path} ${files}`);
  const sets = [Env, mounts, files].map((list) => list.toSorted(compareText));
  return {
    Spec: fnv1a64(JSON.stringify([Image, Command, Args, User, Dir, ...sets])),
    ...(pin && { Image: pinDigest(pin) }),
  };
}

export function isSameJobVersion(a: JobVersion, b: JobVersion): boolean {
  return a.Spec === b.Spec && (a.Image === undefined || b.Image === undefined || a.Image === b.Image);
}
