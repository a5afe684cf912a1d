import { type CodeOf, defineErrors } from '../base/index.ts';

export const stackError = defineErrors({
  /** Create it with `problemError`, and read its problems with `problemsOf`. */
  'compose-rejected': { kind: 'invalid', message: ({ text }: { text: string; problems: readonly unknown[] }) => text },
  'compose-file-not-found': {
    kind: 'notFound',
    message: ({ directory }: { directory: string }) =>
      `there is no compose.yaml or docker-compose.yml in ${directory} or above it; name the file with -f`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    stack: CodeOf<typeof stackError>;
  }
}
