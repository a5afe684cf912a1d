import { type CodeOf, defineErrors, messageOf } from '../base/index.ts';
import { commandOf } from '../model/index.ts';

export const migrateError = defineErrors({
  'import-blocked': {
    kind: 'invalid',
    message: ({ problems }: { problems: readonly string[] }) => ['nothing was imported:', ...problems].join('\n  - '),
  },
  'import-object-rejected': { kind: 'invalid', message: ({ rejection }: { rejection: string }) => rejection },
  'export-format-unknown': {
    kind: 'invalid',
    message: ({ file }: { file: string }) =>
      `${file} has another format; import it with the version of Ruche that exported it`,
  },
  'export-unreadable': {
    kind: 'invalid',
    message: ({ file, problem }: { file: string; problem: string }) => `cannot read ${file}: ${problem}`,
  },
  'import-incomplete': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `the import is incomplete: ${reason}\nRun the command again to continue.`,
  },
  'import-target-is-docker': {
    kind: 'invalid',
    message: () =>
      'this daemon is a Docker Engine; select a Ruche manager, such as --host unix:///run/ruche/ruche.sock',
  },
  'secret-reader-node-unsuitable': {
    kind: 'invalid',
    message: () =>
      'secrets must be read on an active node of this Swarm; name one with --via, such as --via ssh://root@worker1',
  },
  'secret-reader-not-removed': {
    kind: 'internal',
    message: ({ cause, service }: { cause: unknown; service: string }) =>
      `failed to remove the temporary service (${messageOf(cause)}); run: ${commandOf({ Kind: 'remove-service', Service: service })}`,
  },
  'secret-reader-not-started': {
    kind: 'unavailable',
    message: ({ reason }: { reason: string }) =>
      `the service that reads the secrets did not start (${reason}); use --image to name an image that has "sleep" and "cat"`,
  },
  'secret-read-failed': {
    kind: 'internal',
    message: ({ status }: { status: number | null }) =>
      `"cat" failed to read the secret (status ${status}); try again, or name another image with --image`,
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    migrate: CodeOf<typeof migrateError>;
  }
}
