import {
  cleanPath,
  type FileOwner,
  isWithinPath,
  type Mount,
  type PayloadFile,
  type ProjectFileSet,
  privateFilePaths,
  privateFilePrefix,
  type TaskId,
} from '../../model/index.ts';
import { ID_MAPPING } from '../../os/index.ts';
import type { ContainerPlan } from './spec.ts';

export interface MountRequest {
  readonly step: 'create' | 'start';
  readonly taskId: TaskId;
  readonly user: FileOwner;
  /** All mounts of the task. */
  readonly mounts: readonly Mount[];
  readonly fileSets: readonly ProjectFileSet[];
  /** The targets of the single files that the task may change. */
  readonly writablePaths: readonly string[];
}

/** Provides the directories of Compose projects on this node. See docs/design/deployments.md#project-directories. */
export interface ProjectMounts {
  /** Returns the user that a container of a local image runs as. */
  userOf(image: string, user: string | undefined, signal: AbortSignal): Promise<FileOwner>;
  /** Puts the files in place, and calls `use` with the mounts for the engine. They are valid until it settles. */
  provide<T>(request: MountRequest, signal: AbortSignal, use: (mounts: readonly Mount[]) => Promise<T>): Promise<T>;
  /** Deletes the read-only content that no container mounts. It never rejects. */
  collect(signal: AbortSignal): Promise<void>;
}

/** Returns a plan with the mounts for the engine, and without the secrets that are copied into a volume. */
export function withProjectMounts(
  plan: ContainerPlan,
  { fileSets, mounts, user }: MountRequest,
  Mounts: readonly Mount[],
): ContainerPlan {
  const volumes = fileSets.map(({ directory }) => directory.Volume);
  const targets = directoryTargets(fileSets, mounts);
  const isCopied = ({ path }: PayloadFile) => volumes.some((volume) => path.startsWith(privateFilePrefix(volume)));
  const isInDirectory = ({ path }: PayloadFile) => targets.some((target) => isWithinPath(path, target));
  const files = plan.files
    .filter((file) => !isCopied(file))
    .map((file) => (isInDirectory(file) ? readableBy(user, file) : file));
  return { ...plan, files, create: { ...plan.create, HostConfig: { ...plan.create.HostConfig, Mounts } } };
}

function directoryTargets(fileSets: readonly ProjectFileSet[], mounts: readonly Mount[]): string[] {
  const volumes = fileSets.map(({ directory }) => directory.Volume);
  return mounts.filter(({ Source = '' }) => volumes.includes(Source)).map(({ Target = '' }) => cleanPath(Target));
}

/**
 * Returns the plan for a task with a user namespace. The project's private files have the IDs of the client's account, which can be too
 * large for it, as in Active Directory. Nobody has chosen these for the container, so the task's user takes their place.
 */
export function withMappableOwners(plan: ContainerPlan, { fileSets, mounts, user }: MountRequest): ContainerPlan {
  const projectPaths = [...privateFilePaths(plan.create.Labels), ...directoryTargets(fileSets, mounts)];
  const files = plan.files.map((file) => {
    if (!projectPaths.some((path) => isWithinPath(file.path, path))) return file;
    const uid = file.uid < ID_MAPPING.size ? file.uid : user.uid;
    const gid = file.gid < ID_MAPPING.size ? file.gid : user.gid;
    return { ...file, uid, gid };
  });
  return { ...plan, files };
}

/** Returns a plan in which the task's user can read the private files that the project mounts one by one. */
export function withReadablePrivateFiles(plan: ContainerPlan, user: FileOwner): ContainerPlan {
  const paths = privateFilePaths(plan.create.Labels);
  const isOfOtherUser = ({ path, uid }: PayloadFile) => paths.includes(path) && uid !== user.uid;
  return { ...plan, files: plan.files.map((file) => (isOfOtherUser(file) ? readableBy(user, file) : file)) };
}

/**
 * A private file has the owner that it has on the client, who need not exist in the container. If the task starts as root, that owner
 * stays, because the program may switch to it.
 */
function readableBy(user: FileOwner, file: PayloadFile): PayloadFile {
  const isReadable = user.uid === 0 || (file.mode & (file.gid === user.gid ? 0o044 : 0o004)) !== 0;
  return isReadable ? file : { ...file, ...user };
}
