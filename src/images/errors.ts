import { type CodeOf, defineErrors, formatBytes, type RucheError } from '../base/index.ts';
import { COMMAND } from '../model/index.ts';

/** Image and registry errors of the embedded engine. */
export const imageError = defineErrors({
  'image-reference-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'image-filter-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'image-tag-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'image-tag-unknown': {
    kind: 'notFound',
    message: ({ name }: { name: string }) => `An image does not exist locally with the tag: ${name}`,
  },
  'image-change-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'image-platform-invalid': {
    kind: 'invalid',
    message: ({ platform }: { platform: string }) =>
      `"${platform}" is an invalid platform: use os[/arch[/variant]], such as linux/amd64`,
  },
  'image-platform-mismatch': {
    kind: 'notFound',
    message: ({ name, requested, actual }: { name: string; requested: string; actual: string }) =>
      `image with reference ${name} was found but does not match the specified platform: wanted ${requested}, actual: ${actual}`,
  },
  'image-delete-conflict': {
    kind: 'conflict',
    message: ({ image, force, reason }: { image: string; force: string; reason: string }) =>
      `conflict: unable to delete ${image} (${force}) - ${reason}`,
  },
  'image-name-in-use': {
    kind: 'conflict',
    message: ({ name, container, image }: { name: string; container: string; image: string }) =>
      `conflict: unable to remove repository reference "${name}" (must force) - container ${container} is using its referenced image ${image}`,
  },
  'image-document-invalid': {
    kind: 'invalid',
    message: ({ where, reason }: { where: string; reason: string }) => `${where} is invalid: ${reason}`,
  },
  'image-layer-unsafe': {
    kind: 'invalid',
    message: ({ path, reason }: { path: string; reason: string }) =>
      `layer entry ${JSON.stringify(path)} was rejected: ${reason}`,
  },
  'image-too-many-layers': {
    kind: 'invalid',
    message: ({ limit }: { limit: number }) =>
      `max depth exceeded: an image can have ${limit} layers; flatten it with ${COMMAND.dockerExport} and ${COMMAND.dockerImport}`,
  },
  'image-layer-too-large': {
    kind: 'invalid',
    message: ({ what, limit }: { what: string; limit: number }) =>
      `the layer was rejected: it has more than ${limit} ${what}`,
  },
  'image-layer-unpack-failed': {
    kind: 'internal',
    message: ({ reason }: { reason: string }) => `failed to unpack layer: ${reason}`,
  },
  'image-compression-unknown': {
    kind: 'invalid',
    message: ({ compression }: { compression: string }) =>
      `layers compressed with ${compression} are not supported: use gzip, zstd, xz, bzip2 or none`,
  },
  'image-blob-damaged': {
    kind: 'internal',
    message: ({ digest }: { digest: string }) =>
      `the blob ${digest} is damaged on this node's disk: build or load the image again, or remove the images that use it and pull them again`,
  },
  'image-copy-damaged': {
    kind: 'unavailable',
    retryable: true,
    message: ({ digest }: { digest: string }) => `the manager's copy of ${digest} was damaged, and it was deleted`,
  },
  'image-blob-too-large': {
    kind: 'invalid',
    message: ({ digest, limitBytes }: { digest: string; limitBytes: number }) =>
      `the content of ${digest} is larger than ${formatBytes(limitBytes)}`,
  },
  'image-id-not-config': {
    kind: 'invalid',
    message: ({ id }: { id: string }) =>
      `${id} is not the digest of an image configuration; if Docker uses the containerd image store, add the image with "${COMMAND.imageUpload}"`,
  },
  'image-disk-low': {
    kind: 'unavailable',
    retryable: true,
    message: ({ directory }: { directory: string }) =>
      `not enough disk space for the image: free up space on the file system of ${directory}`,
  },
  'image-decompressor-missing': {
    kind: 'unavailable',
    message: ({ program, packageName }: { program: string; packageName: string }) =>
      `the archive is compressed with ${program}, and this node cannot run that program: install the package ${packageName}, or use gzip`,
  },
  'image-digest-mismatch': {
    kind: 'internal',
    message: ({ what, expected, actual }: { what: string; expected: string; actual: string }) =>
      `${what} verification failed for digest ${expected}: it has ${actual}`,
  },
  'image-disk-full': {
    kind: 'unavailable',
    retryable: true,
    message: ({ directory }: { directory: string }) =>
      `no space left on device: free up space in ${directory}, for example with ${COMMAND.dockerImagePrune}`,
  },
  'image-store-unreadable': {
    kind: 'internal',
    message: ({ path, reason }: { path: string; reason: string }) =>
      `failed to read the image store metadata ${path}: ${reason}`,
  },
  'pack-folder-unusable': {
    kind: 'notFound',
    message: ({ folder, reason }: { folder: string; reason: string }) =>
      `cannot pack ${folder}: ${reason}; specify the directory to build the image from`,
  },
  'pack-file-unsupported': {
    kind: 'invalid',
    message: ({ path }: { path: string }) =>
      `cannot add ${path} to an image: it is not a regular file, directory or link`,
  },
  'pack-file-changed': {
    kind: 'unavailable',
    message: ({ path }: { path: string }) => `${path} changed while it was being packed: try again`,
  },
  'pack-program-unknown': {
    kind: 'notFound',
    message: ({ program }: { program: string }) =>
      `program ${program} was not found on this host: install it, or specify its path`,
  },
  'pack-program-script': {
    kind: 'invalid',
    message: ({ program, path }: { program: string; path: string }) =>
      `${program} is a script (${path}) or was built for another platform: put it in the directory and specify the program that runs it`,
  },
  'pack-library-missing': {
    kind: 'unavailable',
    message: ({ program, libraries }: { program: string; libraries: string }) =>
      `${program} cannot run on this host: missing libraries: ${libraries}`,
  },
  'registry-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ method, url, reason }: { method: string; url: string; reason: string }) =>
      `${method} "${url}": ${reason}`,
  },
  'registry-denied': {
    kind: 'notFound',
    message: ({ repository, reason }: { repository: string; reason: string; status: 403 | 404 }) =>
      `pull access denied for ${repository}, repository does not exist or may require '${COMMAND.dockerLogin}': ${reason}`,
  },
  /** Like `registry-denied`, but for distribution inspect requests. Docker returns 403 for those and 404 for a pull. */
  'distribution-denied': { kind: 'forbidden', message: ({ reason }: { reason: string }) => reason },
  'registry-push-denied': {
    kind: 'forbidden',
    message: ({ repository, reason }: { repository: string; reason: string }) =>
      `push access denied for ${repository}, check the name and run '${COMMAND.dockerLogin}': ${reason}`,
  },
  'registry-unauthorized': {
    kind: 'unauthorized',
    message: ({ reason }: { reason: string }) => `unauthorized: ${reason}`,
  },
  'registry-manifest-unknown': {
    kind: 'notFound',
    message: ({ name, reason }: { name: string; reason: string }) => `manifest for ${name} not found: ${reason}`,
  },
  'registry-no-platform': {
    kind: 'notFound',
    message: ({ platform }: { platform: string }) =>
      `no matching manifest for ${platform} in the manifest list entries`,
  },
  'registry-rate-limited': {
    kind: 'unavailable',
    retryable: true,
    message: ({ reason }: { reason: string }) => `toomanyrequests: ${reason}`,
  },
  'registry-response-invalid': {
    kind: 'unavailable',
    retryable: true,
    message: ({ url, reason }: { url: string; reason: string; isFinal?: boolean | undefined }) =>
      `invalid response from ${url}: ${reason}`,
  },
  'registry-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ url, status, reason }: { url: string; status: number; reason: string }) =>
      `received unexpected HTTP status ${status} from ${url}: ${reason}`,
  },
  'registry-address-forbidden': {
    kind: 'forbidden',
    message: ({ server, reason }: { server: string; reason: string }) =>
      `refusing to connect to ${server}, because ${reason}; an administrator can add "${server}" to registryAllowedAddresses in the node's configuration`,
  },
  'registry-address-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `unable to parse server address: "${address}": specify the registry as host or host:port`,
  },
  'registry-login-failed': { kind: 'internal', message: ({ reason }: { reason: string }) => reason },
  'registry-login-unauthorized': {
    kind: 'unauthorized',
    message: ({ url, reason }: { url: string; reason: string }) => `Get "${url}": unauthorized: ${reason}`,
  },
  'registry-credentials-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `invalid registry credentials: ${reason}`,
  },
  'image-archive-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `invalid archive: ${reason}`,
  },
  'image-unknown': { kind: 'notFound', message: ({ name }: { name: string }) => `No such image: ${name}` },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    image: CodeOf<typeof imageError>;
  }
}

export function invalidArchive(reason: string, cause?: unknown): RucheError {
  return imageError('image-archive-invalid', { reason, ...(cause !== undefined && { cause }) });
}
