/** The single files of a project that services mount. See "Single files" in docs/reference/compose.md. */
// A namespace import lets the bundler drop the unused builders, which the exported `Type` object would retain.
import * as Type from 'typebox';
import { formatList } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import { findViolation } from '../json/validate.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { VOLUME_NAME } from '../spec/volume-reference.ts';

/**
 * A client lists the files of a service in this service label, and mounts them read-only. Only the cluster knows the
 * volumes of the image, so the plan decides which of the files are data, and removes the label.
 */
export const MOUNTED_FILES_LABEL = 'ruche-mounted-files';
/** This service label has the paths of the files that are read-only although their mounts lack `:ro`, one on each line. */
export const READ_ONLY_FILES_LABEL = 'ruche-read-only-files';

const id = Type.Integer({ minimum: 0, maximum: 2 ** 32 - 2 });
const mountedFileSchema = Type.Object({
  /** The normalized path in the container. */
  Target: Type.String({ pattern: '^/[^\\n]+$' }),
  /** The path in the project, such as `./users.json`. */
  Path: Type.String({ maxLength: 1_024 }),
  /** What the Compose file says about the mount. */
  Access: Type.Enum(['ro', 'rw', 'default']),
  /** The volume that has the file if it is data. All mounts of one file name the same. */
  Volume: Type.String({ pattern: VOLUME_NAME.source }),
  /** The mode and the owner that it gets there. A file of root belongs to the task's user. */
  Mode: Type.Integer({ minimum: 0, maximum: 0o777 }),
  UID: id,
  GID: id,
});
const mountedFilesSchema = Type.Array(mountedFileSchema, { maxItems: 1_000 });

export type MountedFile = Readonly<Type.Static<typeof mountedFileSchema>>;

/** @throws {RucheError} `spec-unusable` if the label is not valid. */
export function mountedFilesOf({ Labels }: ServiceSpec): readonly MountedFile[] {
  const invalid = () => modelError('spec-unusable', { reason: `the label ${MOUNTED_FILES_LABEL} is not valid` });
  let files: unknown;
  try {
    files = JSON.parse(Labels?.[MOUNTED_FILES_LABEL] ?? '[]');
  } catch {
    throw invalid();
  }
  if (findViolation(mountedFilesSchema, files) !== undefined) throw invalid();
  return files as MountedFile[];
}

/** Returns the advice for a failed task of a service that has files which Compose would let it write to. */
export function describeReadOnlyFiles({ Labels }: ServiceSpec): string | undefined {
  const paths = Labels?.[READ_ONLY_FILES_LABEL]?.split('\n');
  if (paths === undefined) return undefined;
  return `If the task must write to ${formatList(paths)}, add ":rw" to that mount. A single file is read-only by default.`;
}
