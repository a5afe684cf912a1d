/** The files of secrets and configs, and files that are mounted on their own. */
import { posix } from 'node:path';
import {
  type FileInfo,
  mountedFileName,
  type ProjectFiles,
  type Stack,
  type StackPayload,
} from '../../../../compose/index.ts';
import type { DeployedCheckout } from '../../../../contract/index.ts';
import { type PayloadKind, payloadKey } from '../../../../model/index.ts';
import type { Checkout } from './checkout.ts';
import { resolveLinks } from './repository.ts';

/** The client never gets the content of a kept file. The translation reads this instead, and `recordPayloads` removes it. */
const PLACEHOLDER = new Uint8Array(1);

/** Returns the files as the translation should see them: with those that are kept, and without the umask and the owner. */
export function checkoutFiles(checkout: Checkout, local: ProjectFiles): ProjectFiles {
  const kept = keptFiles(checkout);
  return {
    stat(path) {
      const info = kept.get(path) ?? local.stat(path);
      if (info?.kind !== 'file') return info;
      if (checkout.tracks(path)) return trackedFile(checkout, path, info);
      return untrackedFile(checkout, path, info, local.stat(checkout.absolute('.'))?.owner);
    },
    read: (path) => (kept.has(path) ? PLACEHOLDER : local.read(path)),
  };
}

function keptFiles(checkout: Checkout): Map<string, FileInfo> {
  const { Directories = {}, PayloadFiles = {} } = checkout.deployed.Record ?? {};
  const files = new Map<string, FileInfo>();
  for (const [path, { Untracked = [], IsFile }] of Object.entries(Directories)) {
    // An empty file is uploaded as a directory is, so the step for directories supplies its content.
    if (Untracked.length > 0) files.set(path, { kind: IsFile ? 'file' : 'directory', sizeBytes: 0, mode: 0o755 });
  }
  // Without a record, the step for directories keeps what Git ignores, and asks about the rest.
  for (const { Path, Entries } of checkout.deployed.Directories) {
    const isDirectory = Entries.some(({ path }) => path !== '' && path !== posix.basename(Path));
    if (isDirectory && Directories[Path] === undefined)
      files.set(Path, { kind: 'directory', sizeBytes: 0, mode: 0o755 });
  }
  for (const path of Object.values(PayloadFiles)) {
    const mounted = mountedPayload(checkout, path);
    files.set(path, {
      kind: 'file',
      sizeBytes: PLACEHOLDER.length,
      mode: 0o600,
      ...(mounted && attributesOf(mounted)),
    });
  }
  const missing = [...files].filter(([path]) => checkout.usesDeployed(path));
  return new Map(missing.map(([path, info]) => [checkout.absolute(path), info]));
}

/** Returns the deployed secret or config of a file in a bind mount. */
export function mountedPayload(checkout: Checkout, path: string) {
  const name = mountedFileName(checkout.deployedStack, checkout.relative(path));
  return checkout.deployed.Payloads.find(({ Name }) => Name === name);
}

/** Returns attributes with which a mounted file translates to the payload that it is now. */
function attributesOf({ Kind, UID, GID, Mode }: DeployedCheckout['Payloads'][number]) {
  if (Kind === 'config') return { mode: Mode, ...(UID !== 0 && { owner: { uid: UID, gid: GID } }) };
  if ((Mode & 0o004) !== 0) return { mode: Mode & 0o700 };
  return { mode: Mode, owner: { uid: UID, gid: GID } };
}

/**
 * Root and the owner of the project differ between checkouts, so a private file of theirs keeps its deployed owner. If every
 * user in the container can read the deployed file, that stays too, because a running program may depend on it.
 */
function untrackedFile(checkout: Checkout, path: string, info: FileInfo, project: FileInfo['owner']): FileInfo {
  const { owner, ...withoutOwner } = info;
  const deployed = mountedPayload(checkout, path);
  if (owner === undefined || deployed?.Kind !== 'secret') return info;
  const isChosen = owner.uid === 0 ? owner.gid !== 0 && owner.gid !== project?.gid : owner.uid !== project?.uid;
  return isChosen ? info : { ...attributesOf(deployed), ...withoutOwner };
}

function trackedFile(checkout: Checkout, path: string, info: FileInfo): FileInfo {
  const { kind, sizeBytes, mode, owner } = info;
  const deployed = mountedPayload(checkout, path);
  if (deployed === undefined && checkout.isCustomized({ mode, uid: owner?.uid ?? 0 })) return info;
  const attributes = deployed === undefined ? { mode: 0o644 } : attributesOf(deployed);
  const isExecutable = checkout.repository?.isExecutable(resolveLinks(path), mode) === true;
  return { kind, sizeBytes, ...attributes, mode: withExecutableBit(attributes.mode, isExecutable) };
}

/** Lets those who can read a file execute it, or lets nobody execute it. A mode that already agrees is not changed. */
export function withExecutableBit(mode: number, isExecutable: boolean): number {
  if (isExecutable === ((mode & 0o100) !== 0)) return mode;
  return isExecutable ? mode | ((mode & 0o444) >> 2) : mode & ~0o111;
}

/** Records which secrets and configs come from untracked files. Those that are kept have no content in the result. */
export function recordPayloads(checkout: Checkout, stack: Stack): Stack {
  const record = (kind: PayloadKind, payload: StackPayload): StackPayload => {
    if (payload.kind === 'external' || payload.file === undefined) return payload;
    const key = payloadKey(kind, payload.name);
    const path = checkout.relative(payload.file);
    // Without a repository, a config is assumed to be a part of the project, and a secret is not.
    const isAssumedUntracked = kind === 'secret' || checkout.deployed.Record?.PayloadFiles?.[key] === path;
    const isUntracked = checkout.repository === undefined ? isAssumedUntracked : !checkout.tracks(path);
    const isKept = payload.content === PLACEHOLDER;
    if (isUntracked || isKept) checkout.payloadFiles.set(key, path);
    if (!isKept) return payload;
    checkout.kept.add(path);
    return { ...payload, content: new Uint8Array() };
  };
  return {
    ...stack,
    secrets: stack.secrets.map((payload) => record('secret', payload)),
    configs: stack.configs.map((payload) => record('config', payload)),
  };
}
