/** The nodes do not have the project's directory. See docs/reference/compose.md#relative-bind-mounts for what they get instead. */
import { cleanPath, isWithinPath, type Mount, type MountedFile, maxPayloadBytes } from '../../model/index.ts';
import { baseName, type FileInfo, parentOf, relativePath } from '../files.ts';
import type { ComposeMount } from '../load/schema.ts';
import type { Place, Translation } from './context.ts';
import { shortHash } from './names.ts';
import { type Payloads, type PayloadUse, readContent } from './payloads.ts';
import { pathInProject, projectSourceOf } from './project-paths.ts';
import type { StackDirectory } from './stack.ts';
import { templateField } from './templates.ts';

/** Leaves room for a hash of the path and for a version in the 64 characters of a name. */
const MAX_NAME_PREFIX_LENGTH = 40;
const MAX_PATH_CHARACTERS_IN_NAME = 60;
/** Compose creates a directory for any missing source. With such a name, the user has forgotten to create a file. */
const FILE_NAME =
  /(\.(cfg|cnf|conf|crt|env|hjson|ini|js|json|key|pem|php|properties|py|sh|sql|sqlite3?|toml|txt|xml|ya?ml)|\/Caddyfile)$/;

/** What a part of a relative bind mount becomes. */
export type TranslatedMount = (DirectoryMount | PayloadUse) & { readonly singleFile?: MountedFile };

/** A volume mount in the place of a bind mount. */
export interface DirectoryMount {
  readonly mount: Mount;
  readonly directory: StackDirectory;
}

/** Translates the bind mounts whose sources are relative to the project, or inside it. */
export class RelativeMounts {
  readonly #translation: Translation;
  readonly #payloads: Payloads;
  /** The directories that are volumes. */
  readonly #roots: ReadonlySet<string>;
  /** The sources that are single files, other than those that a mount declares as data. */
  readonly #settingsFiles: readonly string[];

  /** @param existingVolumes A directory stays in the volume that it has, whichever mounts above it come or go. */
  constructor(translation: Translation, payloads: Payloads, existingVolumes: ReadonlySet<string>) {
    this.#translation = translation;
    this.#payloads = payloads;
    const mounts = projectMounts(translation);
    const written = new Set(mounts.filter(isWritableDirectory).map(({ source }) => source));
    const files = mounts.filter(({ info, access }) => info?.kind === 'file' && access !== 'rw');
    this.#settingsFiles = [...new Set(files.map(({ source }) => source))];
    const roots = Array.from(written, (path) => {
      const candidates = pathAndParents(path);
      translation.root.spend('bytes', candidates.length * path.length);
      const existing = candidates.find((each) => existingVolumes.has(this.#volumeName(each)));
      return existing ?? candidates.findLast((each) => written.has(each)) ?? path;
    });
    // A writer such as certbot often has a profile. The readers must keep its files while it is not enabled.
    const kept = translation.writtenPaths
      .map((path) => pathInProject(path, translation) ?? path)
      .filter((path) => existingVolumes.has(this.#volumeName(path)));
    this.#roots = new Set([...roots, ...kept]);
  }

  /**
   * @param otherTargets The paths at which the service mounts something.
   * @param hasUser Whether the service names a user other than root.
   */
  translate(bind: ComposeMount, otherTargets: ReadonlySet<string>, hasUser: boolean, place: Place): TranslatedMount[] {
    const { source = '', target } = bind;
    place.spend('values', this.#roots.size + this.#settingsFiles.length + otherTargets.size);
    const displayed = this.#displayPath(source);
    const info = this.#translation.files.stat(source);
    const root = pathAndParents(source).find((path) => this.#roots.has(path));
    const nested = this.#rootsBelow(source).flatMap((path) => {
      const inner = { ...bind, source: path, target: cleanPath(`${target}/${relativePath(source, path)}`) };
      const isCovered = [...otherTargets].some(
        (other) => isWithinPath(inner.target, other) && !isWithinPath(target, other),
      );
      return isCovered ? [] : this.#mountData(inner, path, place);
    });
    if (bind.bind?.propagation !== undefined && !bind.bind.propagation.endsWith('private')) {
      place.reject(
        'relative-bind-mount',
        'mounts propagate only through a path on the node; remove the option, or write an absolute path',
      );
      return [];
    }
    if (root !== undefined) {
      place.note(`${this.#displayPath(root)} is the volume ${this.#volumeName(root)}.`);
      return [this.#mountData(bind, root, place), ...nested];
    }
    if (info === undefined && !becomesDirectory(bind)) {
      place.reject('missing-file', `${displayed} does not exist; create the file or the directory`);
      return [];
    }
    if (info?.kind === 'other') {
      place.reject(
        'relative-bind-mount',
        `${displayed} is a socket, a pipe or a device; write its absolute path on the nodes`,
      );
      return [];
    }
    if (info?.kind !== 'file') {
      if (info !== undefined) place.note(`The files in ${displayed} are uploaded with the stack.`);
      else if (nested.length === 0) place.warn(`${displayed} does not exist, so ${target} is an empty directory.`);
      return [this.#mountContent(bind, '', place), ...nested];
    }
    const fitsPayload = info.sizeBytes > 0 && info.sizeBytes <= maxPayloadBytes[kindOf(info)];
    const description = `The file ${displayed} is uploaded with the stack${fitsPayload ? ` as a ${kindOf(info)}` : ''}`;
    place.note(`${description}.`);
    const singleFile = this.#describeFile(bind, info, place);
    const translated = fitsPayload
      ? this.#mountPayload(bind, info, hasUser, place)
      : this.#mountContent(bind, baseName(source), place);
    return [{ ...translated, singleFile }];
  }

  /** The cluster decides whether a single file is data. If so, it needs these facts. */
  #describeFile(bind: ComposeMount, { mode, owner }: FileInfo, place: Place): MountedFile {
    const { source = '', target } = bind;
    const { files, directory } = this.#translation;
    const Access = accessOf(bind, place);
    if (Access === 'default')
      place.notice('A single file is read-only, unless it lies in a volume. To keep what is written to it, add ":rw".');
    // The owner of the project differs between checkouts, so it means nothing in a container.
    const isChosen = owner !== undefined && owner.uid !== 0 && owner.uid !== files.stat(directory)?.owner?.uid;
    return {
      Target: cleanPath(target),
      Path: this.#displayPath(source),
      Access,
      Volume: this.#volumeName(source, '#file'),
      Mode: (mode & 0o777) | 0o200,
      UID: isChosen ? owner.uid : 0,
      GID: isChosen ? owner.gid : 0,
    };
  }

  #mountData(bind: ComposeMount, root: string, place: Place): DirectoryMount {
    const { source = '' } = bind;
    const directory = this.#directory('data', root, this.#volumeName(root), place);
    return { directory, mount: volumeMount(bind, directory, source === root ? '' : relativePath(root, source), place) };
  }

  /** The content depends on the other mounts below the target, so each target has its own name. */
  #mountContent(bind: ComposeMount, subpath: string, place: Place): DirectoryMount {
    const { source = '', target } = bind;
    const directory = this.#directory('content', source, this.#volumeName(source, `:${target}`), place);
    return { directory, mount: volumeMount({ ...bind, read_only: true }, directory, subpath, place) };
  }

  #mountPayload({ source = '', target }: ComposeMount, info: FileInfo, hasUser: boolean, place: Place): PayloadUse {
    const translation = this.#translation;
    const kind = kindOf(info);
    const name = mountedFileName(translation.model.name, relativePath(translation.directory, source));
    this.#payloads.add(kind, name, `path ${source}`, place, () => {
      const content = readContent(source, maxPayloadBytes[kind], place);
      const spec = { Name: name, Labels: translation.labels({}) };
      return content && { kind: 'managed', name, spec, content, origin: 'mount', file: source };
    });
    const { owner, mode } = info;
    if (kind === 'secret') {
      // SSH and PostgreSQL refuse a key that others can read. The node gives it to the task's user if that one needs it.
      if (owner !== undefined) {
        // A program that does not start as root cannot switch its user.
        if (!hasUser)
          place.notice(
            'A private file stays private. If the program switches to another user, list the file under "secrets" with that uid.',
          );
        return { kind, name, file: { Name: target, UID: `${owner.uid}`, GID: `${owner.gid}`, Mode: mode } };
      }
      place.notice(
        `Every user in the container can read ${target}. For another owner or mode, list it under "secrets".`,
      );
    }
    const isExecutable = (info.mode & 0o111) !== 0;
    return { kind, name, file: { Name: target, UID: '0', GID: '0', Mode: isExecutable ? 0o555 : 0o444 } };
  }

  #directory(kind: StackDirectory['kind'], source: string, volume: string, { location }: Place): StackDirectory {
    const nestedVolumes = this.#rootsBelow(source).map((path) => relativePath(source, path));
    const inside = kind === 'data' ? this.#settingsFiles.filter((path) => isWithinPath(path, source)) : [];
    const mountedFiles = inside.map((path) => relativePath(source, path));
    return { kind, source, path: this.#displayPath(source), volume, nestedVolumes, mountedFiles, location };
  }

  #rootsBelow(directory: string): string[] {
    return [...this.#roots].filter((root) => root !== directory && isWithinPath(root, directory)).sort();
  }

  #volumeName(source: string, qualifier = ''): string {
    const { model, directory } = this.#translation;
    return directoryVolumeName(model.name, relativePath(directory, source), qualifier);
  }

  #displayPath(path: string): string {
    const relative = relativePath(this.#translation.directory, path);
    return /^\.\.?(\/|$)/.test(relative) ? relative : `./${relative}`;
  }
}

/** The model omits `read_only: false`, so only the files show whether a mount asks to be writable. */
function accessOf({ read_only }: ComposeMount, place: Place): MountedFile['Access'] {
  if (read_only) return 'ro';
  return place.key('read_only').written === undefined ? 'default' : 'rw';
}

interface ProjectMount {
  readonly mount: ComposeMount;
  /** The absolute path on the client. */
  readonly source: string;
  readonly info: FileInfo | undefined;
  readonly access: MountedFile['Access'];
}

function projectMounts({ model, root, files }: Translation): ProjectMount[] {
  return Object.entries(model.services).flatMap(([key, { volumes = [] }]) =>
    volumes.flatMap((mount, index) => {
      const place = root.key('services', key, 'volumes', index);
      const source = projectSourceOf(mount, place);
      return source === undefined ? [] : { mount, source, info: files.stat(source), access: accessOf(mount, place) };
    }),
  );
}

function isWritableDirectory({ mount, info }: ProjectMount): boolean {
  return !mount.read_only && (info === undefined ? becomesDirectory(mount) : info.kind === 'directory');
}

function becomesDirectory({ source = '', target, bind }: ComposeMount): boolean {
  return bind?.create_host_path !== false && !(FILE_NAME.test(source) && FILE_NAME.test(target));
}

function pathAndParents(path: string): string[] {
  const paths: string[] = [];
  for (let current = path; current !== '/'; current = parentOf(current)) paths.push(current);
  return [...paths, '/'];
}

/** As a bind mount does, it hides the files of the image. */
function volumeMount(
  { target, read_only }: ComposeMount,
  { volume }: StackDirectory,
  Subpath: string,
  place: Place,
): Mount {
  return {
    Type: 'volume',
    Source: volume,
    Target: templateField(target, place),
    ...(read_only && { ReadOnly: true }),
    VolumeOptions: { NoCopy: true, Labels: place.translation.labels({}), ...(Subpath !== '' && { Subpath }) },
  };
}

/** Viewers can read configs, so a file that is not readable by everyone becomes a secret. */
function kindOf({ mode }: FileInfo): 'secret' | 'config' {
  return (mode & 0o004) === 0 ? 'secret' : 'config';
}

/** Returns the name of the secret or config for a path within the project, such as `conf/key`. It is the same in every checkout. */
export function mountedFileName(stack: string, path: string): string {
  const prefix = `${stack}_${slug(baseName(path))}`.slice(0, MAX_NAME_PREFIX_LENGTH);
  return `${prefix}-${shortHash(path)}`;
}

/**
 * Returns the name of the volume for a directory within the project, such as `data`. The hash keeps it apart from the named volume
 * `data`. Changing this name would lose every stack's data.
 */
export function directoryVolumeName(stack: string, path: string, qualifier = ''): string {
  const stem = slug(path).slice(0, MAX_PATH_CHARACTERS_IN_NAME) || 'project';
  return `${stack}_${stem}-${shortHash(path + qualifier)}`;
}

function slug(name: string): string {
  return name.replace(/[^\w.-]+/g, '-').replace(/^[_.-]+/, '');
}
