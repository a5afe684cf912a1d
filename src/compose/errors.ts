import { type CodeOf, defineErrors } from '../base/index.ts';
import { advise } from '../model/index.ts';

export const stackError = defineErrors({
  /** Create it with `problemError`, and read its problems with `problemsOf`. */
  'compose-rejected': { kind: 'invalid', message: ({ text }: { text: string; problems: readonly unknown[] }) => text },
  'compose-file-not-found': {
    kind: 'notFound',
    message: ({ directory }: { directory: string }) =>
      `there is no compose.yaml or docker-compose.yml in ${directory} or above it; name the file with -f`,
  },
  'compose-files-not-stored': {
    kind: 'conflict',
    message: ({ stack }: { stack: string }) =>
      advise`the cluster has no Compose files of the stack ${stack}; in a checkout of its project, run: ${{ Kind: 'deploy' }}`,
  },
  'compose-needs-checkout': {
    kind: 'conflict',
    message: ({ reason }: { reason: string }) =>
      advise`${reason}; in a checkout of the project, run: ${{ Kind: 'deploy' }}`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    stack: CodeOf<typeof stackError>;
  }
}
