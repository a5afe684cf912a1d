import { type CodeOf, defineErrors } from '../../../base/index.ts';

/** Image and registry errors of the embedded engine. */
export const imageError = defineErrors({
  'image-reference-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'image-filter-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'image-tag-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'image-change-invalid': { kind: 'invalid', message: ({ text }: { text: string }) => text },
  'image-platform-invalid': {
    kind: 'invalid',
    message: ({ platform }: { platform: string }) =>
      `"${platform}" is an invalid platform: say os[/arch[/variant]], such as linux/amd64`,
  },
  'image-platform-mismatch': {
    kind: 'notFound',
    message: ({ name, wanted, actual }: { name: string; wanted: string; actual: string }) =>
      `image with reference ${name} was found but does not match the specified platform: wanted ${wanted}, actual: ${actual}`,
  },
  'image-delete-conflict': {
    kind: 'conflict',
    message: ({ image, force, why }: { image: string; force: string; why: string }) =>
      `conflict: unable to delete ${image} (${force}) - ${why}`,
  },
  'image-name-in-use': {
    kind: 'conflict',
    message: ({ name, container, image }: { name: string; container: string; image: string }) =>
      `conflict: unable to remove repository reference "${name}" (must force) - container ${container} is using its referenced image ${image}`,
  },
  'image-document-invalid': {
    kind: 'invalid',
    message: ({ where, why }: { where: string; why: string }) => `${where} can't be used: ${why}`,
  },
  'image-layer-unsafe': {
    kind: 'invalid',
    message: ({ path, why }: { path: string; why: string }) =>
      `the layer's entry ${JSON.stringify(path)} is refused: ${why}`,
  },
  'image-layer-too-large': {
    kind: 'invalid',
    message: ({ what, limit }: { what: string; limit: number }) =>
      `the layer is refused: it has more than ${limit} ${what}`,
  },
  'image-layer-unpack-failed': {
    kind: 'internal',
    message: ({ why }: { why: string }) => `a layer can't be unpacked: ${why}`,
  },
  'image-compression-unknown': {
    kind: 'invalid',
    message: ({ compression }: { compression: string }) =>
      `layers compressed with ${compression} are not supported: use gzip, zstd or none`,
  },
  'image-digest-wrong': {
    kind: 'internal',
    message: ({ what, expected, actual }: { what: string; expected: string; actual: string }) =>
      `${what} verification failed for digest ${expected}: it has ${actual}`,
  },
  'image-disk-full': {
    kind: 'unavailable',
    retryable: true,
    message: ({ directory }: { directory: string }) =>
      `no space left on device: free some below ${directory}, for example with docker image prune`,
  },
  'image-store-unreadable': {
    kind: 'internal',
    message: ({ path, why }: { path: string; why: string }) => `the image store's list ${path} can't be read: ${why}`,
  },
  'pack-folder-unusable': {
    kind: 'notFound',
    message: ({ folder, why }: { folder: string; why: string }) =>
      `${folder} can't be packed: ${why}; name the folder that the image is made of`,
  },
  'pack-file-unfit': {
    kind: 'invalid',
    message: ({ path }: { path: string }) =>
      `${path} can't be in an image: it is neither a file nor a directory nor a link`,
  },
  'pack-file-changed': {
    kind: 'unavailable',
    message: ({ path }: { path: string }) => `${path} was changed while it was packed: try again`,
  },
  'pack-program-unknown': {
    kind: 'notFound',
    message: ({ program }: { program: string }) =>
      `there is no program ${program} on this machine: install it, or give its path`,
  },
  'pack-program-script': {
    kind: 'invalid',
    message: ({ program, path }: { program: string; path: string }) =>
      `${program} is a script (${path}), or made for other machines: put it into the folder, and name the program that runs it`,
  },
  'pack-library-missing': {
    kind: 'unavailable',
    message: ({ program, libraries }: { program: string; libraries: string }) =>
      `${program} does not run on this machine either: it lacks ${libraries}`,
  },
  'registry-unreachable': {
    kind: 'unavailable',
    retryable: true,
    message: ({ method, url, why }: { method: string; url: string; why: string }) => `${method} "${url}": ${why}`,
  },
  'registry-denied': {
    kind: 'notFound',
    message: ({ repository, why }: { repository: string; why: string; status: 403 | 404 }) =>
      `pull access denied for ${repository}, repository does not exist or may require 'docker login': ${why}`,
  },
  /** As `registry-denied`, to who asks what a registry has: Docker answers 403 here, and 404 to a pull. */
  'distribution-denied': { kind: 'forbidden', message: ({ why }: { why: string }) => why },
  'registry-unauthorized': { kind: 'unauthorized', message: ({ why }: { why: string }) => `unauthorized: ${why}` },
  'registry-manifest-unknown': {
    kind: 'notFound',
    message: ({ name, why }: { name: string; why: string }) => `manifest for ${name} not found: ${why}`,
  },
  'registry-no-platform': {
    kind: 'notFound',
    message: ({ platform }: { platform: string }) =>
      `no matching manifest for ${platform} in the manifest list entries`,
  },
  'registry-rate-limited': {
    kind: 'unavailable',
    retryable: true,
    message: ({ why }: { why: string }) => `toomanyrequests: ${why}`,
  },
  'registry-answer-invalid': {
    kind: 'unavailable',
    retryable: true,
    message: ({ url, why }: { url: string; why: string; isFinal?: boolean | undefined }) =>
      `${url} gave an answer that can't be used: ${why}`,
  },
  'registry-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ url, status, why }: { url: string; status: number; why: string }) =>
      `received unexpected HTTP status ${status} from ${url}: ${why}`,
  },
  'registry-address-invalid': {
    kind: 'invalid',
    message: ({ address }: { address: string }) =>
      `unable to parse server address: "${address}": name a registry as host or host:port`,
  },
  'registry-login-failed': { kind: 'internal', message: ({ why }: { why: string }) => why },
  'registry-login-unauthorized': {
    kind: 'unauthorized',
    message: ({ url, why }: { url: string; why: string }) => `Get "${url}": unauthorized: ${why}`,
  },
  'registry-credentials-invalid': {
    kind: 'invalid',
    message: ({ why }: { why: string }) => `the registry credentials can't be read: ${why}`,
  },
});

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    image: CodeOf<typeof imageError>;
  }
}
