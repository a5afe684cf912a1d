import { type Stats, statSync } from 'node:fs';
import { basename, dirname, join, posix } from 'node:path';
import { formatList, formatShellArgument } from '../../../../base/index.ts';
import { fail, mountedFileName, type Stack, type StackDirectory } from '../../../../compose/index.ts';
import type { DeployedCheckout } from '../../../../contract/index.ts';
import { coversPath, type FileOwner, isWithinPath, type ProjectEntry, payloadKey } from '../../../../model/index.ts';
import type { Checkout } from './checkout.ts';
import { resolveLinks } from './repository.ts';
import { mountedPayload, withExecutableBit } from './single-files.ts';

export type DeployedDirectory = DeployedCheckout['Directories'][number];
type Entries = ReadonlyMap<string, ProjectEntry>;

/**
 * A directory stays in the existing volume of a directory above it, and all files of that one are then uploaded. Any operator can
 * create such a volume, so a directory that the project itself does not mount needs a trusted author.
 *
 * @param fresh The translation for a cluster without volumes.
 * @throws {RucheError} `compose-rejected` with the names of the authors.
 */
export function checkInheritedDirectories(checkout: Checkout, stack: Stack, fresh: Stack): void {
  const directoriesOf = ({ services }: Stack) => services.flatMap(({ directories = [] }) => directories);
  const mounted = directoriesOf(fresh);
  for (const { source, path, volume, location } of directoriesOf(stack)) {
    if (mounted.some((directory) => isWithinPath(source, directory.source))) continue;
    const authors = checkout.untrustedAuthors('Directories', path);
    if (authors.length === 0) continue;
    const options = authors.map((author) => `--trust ${formatShellArgument(author)}`).join(' ');
    fail(
      location,
      `${formatList(authors)} supplied the volume ${volume}, which would make this machine upload all of ${path}; remove that volume, or accept it with "${options}"`,
      'untrusted-value',
    );
  }
}

/** Compares one mounted directory with its deployed version. Paths are relative to that directory. */
export class DirectoryComparison {
  /** Services have different versions if they mount other things inside it, or after a partial deployment. */
  readonly versions: readonly DeployedDirectory[];
  readonly #checkout: Checkout;
  readonly #directory: StackDirectory;
  readonly #source: string;
  readonly #isFile: boolean;
  readonly #deployed: Entries;
  /** It is undefined if the running revision does not say which files Git tracked. */
  readonly #untracked: ReadonlySet<string> | undefined;
  /** The layers that the deployed entries refer to. */
  readonly layers: readonly string[];

  constructor(checkout: Checkout, directory: StackDirectory) {
    const { Directories, Record } = checkout.deployed;
    const record = Record?.Directories?.[directory.path];
    this.#checkout = checkout;
    this.#directory = directory;
    this.#source = resolveLinks(directory.source);
    this.#isFile = statSync(this.#source, { throwIfNoEntry: false })?.isFile() ?? record?.IsFile === true;
    this.#untracked = record && new Set(record.Untracked);
    const namesakes = Directories.filter(({ Path }) => Path === directory.path);
    const sameVolume = namesakes.filter(({ Volume }) => Volume === directory.volume);
    this.versions = sameVolume.length > 0 ? sameVolume : namesakes;
    this.layers = this.versions.flatMap(({ Layers }) => Layers);
    this.#deployed = combineVersions(this.versions);
  }

  /** Returns the mode and the owner of a tracked entry, or `undefined` if those on the disk apply. */
  attributesOf(path: string, stats: Stats): Pick<ProjectEntry, 'mode' | 'owner'> | undefined {
    if (!this.#tracks(path)) return undefined;
    const found = this.#deployed.get(path);
    const deployed = found?.kind === kindOf(stats) ? found : undefined;
    if (deployed === undefined && !stats.isSymbolicLink() && this.#checkout.isCustomized(stats)) return undefined;
    const { mode = 0o755, owner } = deployed ?? {};
    const isExecutable = !stats.isFile() || this.#checkout.repository?.isExecutable(this.#fileAt(path), stats.mode);
    return { mode: withExecutableBit(mode, isExecutable === true), ...(owner && { owner }) };
  }

  /** Returns the owner of the secret that has the content of a deployed entry, if that entry is a private file. */
  secretOwnerOf(path: string): FileOwner | undefined {
    const entry = this.#deployed.get(path);
    if (entry?.kind !== 'file' || entry.content !== '') return undefined;
    const payload = mountedPayload(this.#checkout, posix.join(this.#directory.path, path));
    return payload?.Kind === 'secret' ? { uid: payload.UID, gid: payload.GID } : undefined;
  }

  /**
   * Returns the deployed entries that stay although the checkout does not send them, and notes the changes that need confirmation.
   *
   * @param mountPoints The paths at which another mount hides the directory's own files.
   */
  async keptEntries(local: Entries, mountPoints: ReadonlySet<string>): Promise<ProjectEntry[]> {
    const missing = [...this.#deployed.values()].filter(
      ({ path }) => !local.has(path) && !coversPath(mountPoints, path),
    );
    const localFiles = new Set([...local.values()].filter(isNotDirectory).map(({ path }) => path));
    const candidates = missing.filter(
      ({ path }) => !coversPath(localFiles, path) && !this.#tracks(path) && !this.#checkout.removes(this.#nameOf(path)),
    );
    const undecided = candidates.filter(({ path }) => !this.#wasUntracked(path)).map(({ path }) => this.#fileAt(path));
    const ignored = await this.#checkout.repository?.ignored(undecided.map(resolveParent));
    const isIgnored = (path: string) => ignored?.has(resolveParent(this.#fileAt(path)));
    const paths = new Set(
      candidates.map(({ path }) => path).filter((path) => this.#wasUntracked(path) || isIgnored(path)),
    );
    // The loop also visits the parents that it adds.
    for (const path of paths) paths.add(parentOf(path));
    const kept = missing.filter(({ path }) => paths.has(path));
    for (const { path } of kept.filter(isNotDirectory)) this.#checkout.kept.add(this.#nameOf(path));
    if (kept.some(isNotDirectory)) this.#checkout.keptPaths.add(this.#directory.path);
    const deleted = missing.filter(({ path }) => !paths.has(path));
    const ofSubmodules = deleted.filter(({ path }) =>
      this.#checkout.repository?.isInEmptySubmodule(this.#fileAt(path)),
    );
    this.#addRisk('without "git submodule update --init", the deployment deletes files', ofSubmodules);
    this.#checkChanges(local, deleted);
    return kept;
  }

  /** Records which of the new revision's entries Git does not track. */
  record(entries: Entries, privatePaths: readonly string[]): void {
    const checkout = this.#checkout;
    if (checkout.repository === undefined && this.#untracked === undefined) return;
    const topmost = [...entries.keys()].filter(
      (path) => this.#isUntracked(path) && (path === '' || !this.#isUntracked(parentOf(path))),
    );
    const ofOtherMounts = checkout.directories.get(this.#directory.path)?.Untracked ?? [];
    const Untracked = [...new Set([...ofOtherMounts, ...topmost])].sort();
    checkout.directories.set(this.#directory.path, { Untracked, ...(this.#isFile && { IsFile: true }) });
    for (const path of privatePaths.filter((each) => this.#isUntracked(each))) {
      const name = mountedFileName(checkout.stack, posix.join(this.#directory.path, path));
      checkout.payloadFiles.set(payloadKey('secret', name), this.#nameOf(path));
    }
  }

  /** Notes a risk if the new image replaces one whose files are unknown. */
  checkUnreadable(imageId: string | undefined): void {
    const unreadable = this.versions.find((version) => version.Error !== undefined && version.Image !== imageId);
    if (unreadable === undefined || this.#untracked?.size === 0) return;
    this.#checkout.risks.add(`${this.#directory.path}: its untracked files cannot be kept: ${unreadable.Error}`);
  }

  #checkChanges(local: Entries, deleted: readonly ProjectEntry[]): void {
    if (!this.versions.some((version) => version.Error === undefined)) return;
    const lost = deleted.filter(
      ({ path }) => !this.#tracks(path) && (this.#untracked === undefined || this.#wasUntracked(path)),
    );
    const changed = [...local.values()].filter(({ path, kind, content }) => {
      const deployed = this.#deployed.get(path);
      const isUntracked = this.#isUntracked(path) || (deployed !== undefined && this.#wasUntracked(path));
      return isUntracked && (deployed?.kind !== kind || deployed.content !== content);
    });
    if (this.#directory.kind === 'content') {
      this.#addRisk('the deployment deletes files that may not be in Git', lost);
      this.#addRisk('files that are not in Git are new or differ from the deployed ones', changed);
      return;
    }
    // The manager reports all other changes to a writable directory, together with the conflicts in its volume.
    const isKnown = this.#checkout.repository !== undefined && this.#untracked !== undefined;
    if (isKnown && local.size > 0 && lost.length + changed.length === 0)
      this.#checkout.verifiedVolumes.add(this.#directory.volume);
  }

  #addRisk(risk: string, entries: readonly ProjectEntry[]): void {
    const paths = entries.filter(isNotDirectory).map(({ path }) => path);
    if (paths.length > 0) this.#checkout.risks.add(`${this.#directory.path}: ${risk}: ${formatList(paths)}`);
  }

  #tracks(path: string): boolean {
    return this.#checkout.repository?.tracks(this.#fileAt(path)) ?? false;
  }

  #wasUntracked(path: string): boolean {
    return this.#untracked !== undefined && coversPath(this.#untracked, path);
  }

  /** A copy without a repository, such as an archive of a commit, relies on the running revision. */
  #isUntracked(path: string): boolean {
    return this.#checkout.repository === undefined ? this.#wasUntracked(path) : !this.#tracks(path);
  }

  #fileAt(path: string): string {
    return this.#isFile ? this.#source : join(this.#source, path);
  }

  /** Returns the path of an entry in the project. */
  #nameOf(path: string): string {
    return posix.join(this.#directory.path, this.#isFile ? '' : path);
  }
}

/** The most recently deployed version comes first, and wins. The result's layer indexes count through all versions. */
function combineVersions(versions: readonly DeployedDirectory[]): Entries {
  const entries = new Map<string, ProjectEntry>();
  let offset = 0;
  for (const { Entries, Layers } of versions) {
    for (const entry of Entries) {
      const hasPlace = entry.path === '' || entries.get(parentOf(entry.path))?.kind === 'directory';
      if (hasPlace && !entries.has(entry.path))
        entries.set(entry.path, entry.layer === undefined ? entry : { ...entry, layer: offset + entry.layer });
    }
    offset += Layers.length;
  }
  return entries;
}

function kindOf(stats: Stats): ProjectEntry['kind'] {
  if (stats.isSymbolicLink()) return 'symlink';
  return stats.isDirectory() ? 'directory' : 'file';
}

const isNotDirectory = ({ kind }: ProjectEntry) => kind !== 'directory';
const parentOf = (path: string) => path.slice(0, Math.max(0, path.lastIndexOf('/')));
const resolveParent = (file: string) => join(resolveLinks(dirname(file)), basename(file));
