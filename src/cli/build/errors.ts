import { defineErrors } from '../../base/index.ts';

export const deployBuildError = defineErrors({
  'deploy-build-needs-cli': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `building an image needs the docker CLI, which cannot be run (${reason}); install it, or deploy existing images with --no-build`,
  },
  'deploy-builder-unusable': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `cannot build with the docker context ${name}: ${reason}`,
  },
  'deploy-build-denied': {
    kind: 'invalid',
    message: () =>
      'building on the cluster requires the admin role or the privilege images; start Docker on this machine, name a docker context with --builder, or deploy existing images with --no-build',
  },
  'deploy-build-needs-login': {
    kind: 'invalid',
    message: () =>
      'the docker CLI cannot build on the cluster with RUCHE_TOKEN; start Docker on this machine, use a context from "ruche login --token-file" instead of the variables, or deploy existing images with --no-build',
  },
  'deploy-build-invalid': {
    kind: 'invalid',
    message: ({ problems }: { problems: readonly string[] }) =>
      `the images cannot be built, and nothing was changed:\n  ${problems.join('\n  ')}`,
  },
  'deploy-build-failed': {
    kind: 'invalid',
    message: ({ service, reason }: { service: string; reason: string }) =>
      `the build of ${service} failed, and no service was changed: ${reason}`,
  },
  'deploy-build-interrupted': {
    kind: 'unavailable',
    message: () => 'the build was interrupted, and no service was changed',
  },
});
