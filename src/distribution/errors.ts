import { type CodeOf, defineErrors, formatBytes } from '../base/index.ts';
import { advise, COMMAND } from '../model/index.ts';

export const distributionError = defineErrors({
  'image-not-assigned': {
    kind: 'forbidden',
    message: ({ image }: { image: string }) => `no task on this node uses image ${image}`,
  },
  'image-not-loaded': {
    kind: 'internal',
    message: ({ image }: { image: string }) => `the engine loaded image ${image}, but it does not list it by that ID`,
  },
  'image-platform-repeated': {
    kind: 'invalid',
    message: ({ platform }: { platform: string }) =>
      `one name cannot have two images for ${platform}: save and upload them separately`,
  },
  'image-upload-incomplete': {
    kind: 'invalid',
    message: ({ image }: { image: string }) => `${image} is not a complete image: save it and upload it again`,
  },
  'image-uploads-unfinished': {
    kind: 'conflict',
    message: () => 'this stack has too many layers of unfinished uploads on this manager; they expire after an hour',
  },
  'image-upload-limit': {
    kind: 'forbidden',
    message: ({ stack, usedBytes, maxBytes }: { stack: string; usedBytes: number; maxBytes: number }) =>
      advise`the images of stack ${stack} take ${formatBytes(usedBytes)}, and this layer would exceed the limit of ${formatBytes(maxBytes)}; remove unused images with "${COMMAND.imageRm}", or ask an administrator to run: ${{ Kind: 'set-cluster-label', Label: 'ruche.limits.stack-uploads', Value: 'SIZE' }}`,
  },
  'credential-helper-failed': {
    kind: 'unavailable',
    message: ({ program, reason }: { program: string; reason: string }) => `${program} failed: ${reason}`,
  },
  'image-origin-unavailable': {
    kind: 'unavailable',
    message: ({ nodeId, isUntagged }: { nodeId: string; isUntagged: boolean }) =>
      isUntagged
        ? `node ${nodeId}, on which the image was built or loaded, no longer has that name: build the image again, or pull it on that node to use the registry`
        : `node ${nodeId}, on which the image was built or loaded, is not an available manager: build or tag the image on another manager`,
  },
  'image-digest-unsupported': {
    kind: 'invalid',
    message: ({ image }: { image: string }) => `the registry did not return a SHA-256 digest for ${image}`,
  },
  'image-transfer-failed': {
    kind: 'unavailable',
    retryable: true,
    message: ({ from, to, reason }: { from: string; to: string; reason: string }) =>
      `from node ${from} to ${to}: ${reason}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    distribution: CodeOf<typeof distributionError>;
  }
}
