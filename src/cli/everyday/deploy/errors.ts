import { type CodeOf, defineErrors } from '../../../base/index.ts';
import { COMMAND } from '../../../model/index.ts';

export const deployCliError = defineErrors({
  'preview-data-unavailable': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `--with-data is not possible, because ${reason}`,
  },
  'deploy-cache-without-build': {
    kind: 'invalid',
    message: () => '--no-cache builds the images, so it cannot be combined with --no-build',
  },
  'override-file-ignored': {
    kind: 'invalid',
    message: ({ reason, main, override }: { reason: string; main: string; override: string }) =>
      `nothing was changed, because ${reason}. To deploy without that file, add: -f ${main}\nTo deploy with it, add: -f ${main} -f ${override}\nFor "${COMMAND.run}", name the files in a variable instead: COMPOSE_FILE=${main}`,
  },
  'preview-project-unsafe': {
    kind: 'invalid',
    message: ({ action }: { action: string }) => `a preview cannot ${action}`,
  },
  'build-cache-unsafe': {
    kind: 'invalid',
    message: ({ service, entry, reason }: { service: string; entry: string; reason: string }) =>
      `service ${service} cannot write its build cache to ${entry}: ${reason}`,
  },
  'stack-service-unknown': {
    kind: 'invalid',
    message: ({ name, known }: { name: string; known: string }) =>
      `the project has no service ${name}, or its profile is not enabled; it has ${known}`,
  },
});

declare module '../../../base/index.ts' {
  interface ErrorCodes {
    deployCli: CodeOf<typeof deployCliError>;
  }
}
