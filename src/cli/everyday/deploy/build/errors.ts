import { defineErrors } from '../../../../base/index.ts';
import { COMMAND } from '../../../../model/index.ts';

/** Builders report a denied pull only as text. */
const LOGIN_HINT = `\nA build pulls with the credentials of "${COMMAND.dockerLogin}" on this machine. Those of "${COMMAND.registryLogin}" are only for services.`;

export const deployBuildError = defineErrors({
  'deploy-builder-unusable': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `cannot build with the docker context ${name}: ${reason}`,
  },
  'deploy-build-denied': {
    kind: 'invalid',
    message: ({ needs }: { needs: readonly string[] }) =>
      `building on the cluster requires the admin role or the privilege images; start Docker on this machine, or name a docker context with --builder:\n  ${needs.join('\n  ')}`,
  },
  'deploy-build-invalid': {
    kind: 'invalid',
    message: ({ problems }: { problems: readonly string[] }) =>
      `the images cannot be built, and nothing was changed:\n  ${problems.join('\n  ')}`,
  },
  /** Becomes the reason of `deploy-build-failed`. */
  'deploy-build-stopped': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'deploy-build-failed': {
    kind: 'invalid',
    message: ({ service, reason }: { service: string; reason: string }) =>
      `the build of ${service} failed, and no service was changed: ${reason}${reason.includes(COMMAND.dockerLogin) ? LOGIN_HINT : ''}`,
  },
  'deploy-build-interrupted': {
    kind: 'unavailable',
    message: () => 'the build was interrupted, and no service was changed',
  },
});
