/** Keeps a developer's private Compose files out of a release, and records which files a release has used. */
import { existsSync } from 'node:fs';
import { posix } from 'node:path';
import { formatShellArgument, messageOf } from '../../../../base/index.ts';
import type { Project, ProjectLocation } from '../../../../compose/index.ts';
import { ExecError } from '../../../../os/index.ts';
import { projectPath } from '../../../shared/project/files.ts';
import { deployCliError } from '../errors.ts';
import type { Checkout } from './checkout.ts';
import { Repository, resolveLinks } from './repository.ts';

/**
 * Refuses an override file that Git ignores, unless the user has named it. Such a file usually has the settings of one laptop,
 * such as a disabled login.
 *
 * @throws {RucheError} `override-file-ignored`, also if Git cannot tell whether it ignores the file.
 */
export async function refuseIgnoredOverride({ composeFile, implicitOverride }: ProjectLocation): Promise<void> {
  if (implicitOverride === undefined) return;
  const reason = await findReasonToRefuse(composeFile, implicitOverride);
  if (reason === undefined) return;
  const argumentOf = (path: string) => formatShellArgument(posix.relative(projectPath(process.cwd()), path));
  throw deployCliError('override-file-ignored', {
    reason,
    main: argumentOf(composeFile),
    override: argumentOf(implicitOverride),
  });
}

async function findReasonToRefuse(composeFile: string, override: string): Promise<string | undefined> {
  const name = posix.basename(override);
  // The rules of Git apply to the name of a link, and not to its target.
  const directory = resolveLinks(posix.dirname(override));
  const mainPath = posix.join(directory, posix.basename(composeFile));
  const overridePath = posix.join(directory, name);
  try {
    const repository = await Repository.around(directory);
    const ignored = await repository?.ignored([mainPath, overridePath]);
    // If Git ignores the main file too, the project only happens to be inside the repository.
    const isPrivate = ignored?.has(overridePath) && !ignored.has(mainPath);
    return isPrivate ? `Git ignores ${name}, so it probably has settings for this computer only` : undefined;
  } catch (error) {
    if (!(error instanceof ExecError)) throw error;
    return `it is unknown whether Git ignores ${name} (${messageOf(error)})`;
  }
}

/** Records the Compose files and the files of variables that a project has read. */
export function recordProjectFiles(checkout: Checkout, { composeFiles, variableUsage }: Project): void {
  const isUntracked = (path: string) => checkout.repository !== undefined && !checkout.tracks(path);
  const untracked = composeFiles.filter(isUntracked);
  const describe = (path: string) => {
    const name = posix.basename(path) === '-' ? 'the standard input' : checkout.relative(path);
    return untracked.includes(path) ? `${name} (not in Git)` : name;
  };
  // A file of variables that only the cluster has is named in the note on kept files.
  const variableFiles = [...variableUsage.files.keys()].filter((path) => existsSync(path));
  checkout.filesNote = `Files: ${[...composeFiles, ...variableFiles].map(describe).join(', ')}`;
  checkout.hasSeveralComposeFiles = composeFiles.length > 1;
  checkout.hasUntrackedComposeFile = untracked.length > 0;
}

/**
 * Notes each Compose file of the running revision that this deployment leaves out, as after a forgotten `-f`. A deleted file
 * is given up. One that Git does not track may only be missing from this checkout.
 *
 * @param isPartial Whether other services stay as the earlier files have made them.
 */
export function compareComposeFiles(
  checkout: Checkout,
  { mainFiles, composeFiles }: Project,
  isPartial: boolean,
): void {
  const { repository, deployed } = checkout;
  const { ComposeFiles, Project: stored, Repository: origin } = deployed.Record ?? {};
  // A revision of version 0.7 has its files only in its stored project, and the dashboard has made up those of a pasted one.
  const earlier =
    ComposeFiles ??
    (stored?.IsPasted ? [] : (stored?.ComposeFiles?.map((Path) => ({ Path, IsUntracked: false })) ?? []));
  const directory = (origin?.Path !== undefined && repository?.absolute(origin.Path)) || checkout.directory;
  const used = new Set(composeFiles.map(resolveLinks));
  const omitted = (checkout.isPreview ? [] : earlier)
    .map(({ Path = '', IsUntracked }) => ({ path: posix.resolve(projectPath(directory), Path), IsUntracked }))
    .filter(({ path, IsUntracked }) => !used.has(resolveLinks(path)) && (IsUntracked || existsSync(path)));
  for (const { path } of omitted) {
    const name = checkout.relative(path);
    checkout.missingInputs.set(
      `file:${name}`,
      `the running revision has the Compose file ${name}, and this deployment leaves it out`,
    );
  }

  // A file outside the repository, or the standard input, is often temporary.
  const isUntracked = (path: string) =>
    existsSync(path) && repository?.contains(resolveLinks(path)) && !checkout.tracks(path);
  const files = [...mainFiles.map((path) => ({ path, IsUntracked: isUntracked(path) })), ...(isPartial ? omitted : [])];
  const recorded = files.map(({ path, IsUntracked }) => ({
    Path: checkout.relative(path),
    ...(IsUntracked && { IsUntracked }),
  }));
  checkout.origin = { ...checkout.origin, ComposeFiles: recorded };
}
