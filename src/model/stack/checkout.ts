import type { Static } from 'typebox';
import { bool, list, map, pointer, string, struct } from '../json/schema.ts';
import { storedProjectSchema } from './stored-project.ts';

/** The record is a part of its revision, which must fit into one entry of the Raft log together with the specs. */
export const MAX_CHECKOUT_BYTES = 256 * 1024;

/** A built image and its inputs. If those are unknown, it has only `Image` and `IgnoredFiles`. */
const buildRecordSchema = struct('ruche.BuildRecord', {
  /** The reference in the service's spec. */
  Image: string(),
  /** These three are SHA-256 digests, which only clients compute and compare. */
  Context: string(),
  Dockerfile: string(),
  Options: string(),
  /** A digest for each path in the context that Git ignores. `Context` does not cover them. */
  IgnoredFiles: map(string()),
  Platforms: list(string()),
  /** The version of each base image by its name: a digest, an image ID, or the tag of another build of the project. */
  BaseImages: map(string()),
});
export type BuildRecord = Static<typeof buildRecordSchema>;

/** Identifies a project whose stack may be named after nothing but its folder. The client reports it, so it proves nothing. */
const repositorySchema = struct('ruche.CheckoutRepository', {
  /** The commits without parents. A shallow clone does not know them. */
  Roots: list(string()),
  /** The host and the path of each remote, without credentials. */
  Remotes: list(string()),
  /** The project's directory, relative to the top of the repository. */
  Path: string(),
});
export type CheckoutRepository = Static<typeof repositorySchema>;

/** Identifies a project that is in no repository, or is about to get one. The client reports it too. */
const folderSchema = struct('ruche.CheckoutFolder', {
  /** The absolute path, without links. Each run of a pipeline has the same one. */
  Path: string(),
  /** The inode number and the creation time, which a move keeps. Not every file system records that time. */
  ID: string(),
});

/**
 * What a revision took from files that Git does not track, so that a checkout without them can deploy the same release.
 * Paths are relative to the project's directory. It has the values of variables, so viewers must not receive it.
 * See docs/design/checkouts.md.
 */
export const checkoutRecordSchema = struct('ruche.CheckoutRecord', {
  /** The values that the project used from each untracked `.env` or `env_file`, by the file's path and then by name. */
  VariableFiles: map(map(string())),
  /** The `VariableTemplate` of each of those values that has references. It takes the place of the value. */
  VariableTemplates: map(map(map(string()))),
  /** The names of the lines of `.env` that are missing here, because stored variables override them. Their values are not kept. */
  OverriddenLines: list(string()),
  /** The paths of those files that are the `env_file` of a service. Only they are recorded with all of their variables. */
  CompleteFiles: list(string()),
  /** The names of the variables that got a value from any file, including tracked ones and `--env-file`. */
  SuppliedVariables: list(string()),
  /** The names of the other variables that got a value from the shell. */
  ShellVariables: list(string()),
  /** The Compose files that were merged, and whether Git tracks each of them. */
  ComposeFiles: list(struct('ruche.ComposeFile', { Path: string(), IsUntracked: bool() })),
  Repository: pointer(repositorySchema),
  Folder: pointer(folderSchema),
  /** The key `rehearse` of `x-ruche`. */
  Rehearses: bool(),
  /** The path of the untracked file of a secret or config, by its `payloadKey`. */
  PayloadFiles: map(string()),
  /** A mounted directory has no entry if it is unknown which of its files Git tracks. */
  Directories: map(
    struct('ruche.CheckoutDirectory', {
      /** Each path in the directory stands for everything below it. The empty path is the directory itself. */
      Untracked: list(string()),
      /** The mount is a single file, which is empty or too large for a config. */
      IsFile: bool(),
    }),
  ),
  /** The build of each service that has one, by the service's full name. */
  Builds: map(buildRecordSchema),
  /** Digests of the notes about the Compose files, which the next plan does not repeat. */
  Notes: list(string()),
  /** The absolute sources of bind mounts that were inside the project, and have therefore become volumes. */
  AbsolutePaths: list(string()),
  Project: pointer(storedProjectSchema),
});
export type CheckoutRecord = Static<typeof checkoutRecordSchema>;

/** Returns the record for a revision that its Compose files no longer describe. */
export function withoutProject({ Project: _project, ...record }: CheckoutRecord): CheckoutRecord {
  return record;
}

/** Identifies a secret or config in a stack. The name is the one that all of its versions share. */
export function payloadKey(kind: string, name: string): string {
  return `${kind} ${name}`;
}

/** Reports whether a set has a relative path or a directory above it. The empty path is above all others. */
export function coversPath(paths: ReadonlySet<string>, path: string): boolean {
  for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
    if (paths.has(path.slice(0, end))) return true;
  return paths.has('');
}
