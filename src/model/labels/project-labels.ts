// A namespace import lets the bundler drop the unused builders, which the exported `Type` object would retain.
import * as Type from 'typebox';
import { COMMAND } from '../../commands/index.ts';
import { findViolation } from '../json/validate.ts';
import { VOLUME_NAME } from '../spec/volume-reference.ts';
import type { LabelRule } from './rule.ts';
import { type LabelType, textType } from './value-types.ts';

export const PROJECT_DIRECTORIES_LABEL = 'ruche.project.directories';
export const UNTRACKED_FILES_LABEL = 'ruche.project.untracked';
const MAX_DIRECTORIES = 100;

const directorySchema = Type.Object(
  {
    /** The path in the project, such as `./data`. It appears only in messages. */
    Path: Type.String({ maxLength: 1_024 }),
    /** The `Source` of its mounts. */
    Volume: Type.String({ pattern: VOLUME_NAME.source }),
    /** `data` is a volume that receives the project's files. `content` has only those files, and never changes. */
    Kind: Type.Union([Type.Literal('data'), Type.Literal('content')]),
    /** `Path` is a single file, which is all that the volume has. */
    IsFile: Type.Optional(Type.Literal(true)),
    /** The ID of the uploaded image with the files. It is absent if there are none. */
    Image: Type.Optional(Type.String({ pattern: '^sha256:[0-9a-f]{64}$' })),
  },
  { additionalProperties: false },
);
const directoriesSchema = Type.Array(directorySchema, { maxItems: MAX_DIRECTORIES });

/** A directory of a Compose project that a service mounts. See docs/design/deployments.md#project-directories. */
export type ProjectDirectory = Readonly<Type.Static<typeof directorySchema>>;

const directoriesType: LabelType<readonly ProjectDirectory[]> = {
  name: 'JSON',
  expected: `a JSON list of up to ${MAX_DIRECTORIES} directories, as ${COMMAND.deploy} writes it`,
  parse(text) {
    let value: unknown;
    try {
      value = JSON.parse(text);
    } catch {
      return undefined;
    }
    return findViolation(directoriesSchema, value) === undefined ? (value as ProjectDirectory[]) : undefined;
  },
};

export const projectLabels = {
  [PROJECT_DIRECTORIES_LABEL]: {
    scope: 'container',
    isInternal: true,
    type: directoriesType,
    privilege: 'none',
    description: `Names the uploaded files of the relative bind mounts of a Compose project. The command ${COMMAND.deploy} sets it.`,
  },
  [UNTRACKED_FILES_LABEL]: {
    scope: 'service',
    isInternal: true,
    type: textType,
    privilege: 'none',
    description: `Lists the volumes that got files which Git does not track, so that a checkout without those files does not delete them. The command ${COMMAND.deploy} sets it.`,
  },
} as const satisfies Readonly<Record<string, LabelRule>>;
