import type { Static } from 'typebox';
import { bool, list, map, pointer, string, stringEnum, struct, uint32 } from '../json/schema.ts';

/** Leaves half of a checkout's record for the variables and the names of untracked files. */
export const MAX_STORED_PROJECT_BYTES = 128 * 1024;

const storedFileSchema = struct('ruche.StoredFile', {
  Kind: stringEnum('string', 'file', 'directory', 'other'),
  SizeBytes: uint32(),
  Mode: uint32(),
  Owner: pointer(struct('ruche.FileOwner', { UID: uint32(), GID: uint32() })),
});
export type StoredFile = Static<typeof storedFileSchema>;

/** What a checkout has added to a service from its disk. */
const storedServiceSchema = struct('ruche.StoredService', {
  /** Describes the key `build` or the name of another service's build, if the image was built. The image is kept only while this stays the same. */
  Build: string(),
  /** Describes the mounted directories. Their files are kept only while this stays the same. */
  Mounts: string(),
  /** The values of `PROJECT_DIRECTORIES_LABEL` and `UNTRACKED_FILES_LABEL`. */
  Directories: string(),
  UntrackedFiles: string(),
  /** The secrets for the private files in those directories. */
  PrivateFiles: list(
    struct('ruche.StoredPrivateFile', {
      Secret: string(),
      Name: string(),
      UID: string(),
      GID: string(),
      Mode: uint32(),
    }),
  ),
});
export type StoredService = Static<typeof storedServiceSchema>;

/**
 * The Compose files of a revision, with all that a client needs to translate them again without a checkout. It has no
 * content of a secret, a config or a mounted directory. Paths are relative to `Directory`. See docs/design/checkouts.md.
 */
export const storedProjectSchema = struct('ruche.StoredProject', {
  /** The project's directory on the client that deployed it. It decides which absolute paths are inside the project. */
  Directory: string(),
  /** The client's working directory as `$PWD` named it, and without symbolic links. */
  Link: pointer(struct('ruche.DirectoryLink', { Path: string(), Target: string() })),
  /** Whether the files were pasted, so that no disk has further files in their directories. */
  IsPasted: bool(),
  /** The files that are merged, in that order. */
  ComposeFiles: list(string()),
  Profiles: list(string()),
  /** The Compose files, the label files and the tracked files of variables, by path. */
  Texts: map(string()),
  /** The variables that the shell or `--env-file` supplied. One that no spec contains has a placeholder as its value. */
  Values: map(string()),
  /** The attributes of the files and directories that the translation has found. */
  Files: map(storedFileSchema),
  /** The paths that a translation of this project checks, and that do not exist. Any other path may exist in a checkout. */
  MissingPaths: list(string()),
  /** The variables that the translation reads. The `.env` of a checkout may define others. */
  VariableNames: list(string()),
  /** The path of the file of each secret and config, by its `payloadKey`. */
  Payloads: map(string()),
  /** The volumes of the writable directories. */
  Volumes: list(string()),
  /** By the full name. A service without a built image and without directories has no entry. */
  Services: map(storedServiceSchema),
});
export type StoredProject = Static<typeof storedProjectSchema>;
