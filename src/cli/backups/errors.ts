import { type CodeOf, defineErrors } from '../../base/index.ts';
import { commandOf } from '../../model/index.ts';

export const backupCliError = defineErrors({
  'output-file-exists': {
    kind: 'conflict',
    message: ({ file }: { file: string }) => `${file} already exists; choose another file name or remove it`,
  },
  'backup-directory-missing': {
    kind: 'notFound',
    message: ({ directory }: { directory: string }) =>
      `the directory ${directory} does not exist; create it or choose another path`,
  },
  'passphrase-file-required': {
    kind: 'invalid',
    message: () => '--passphrase-file is required: specify a file with the passphrase or unlock key, or - for stdin',
  },
  'passphrase-file-empty': {
    kind: 'invalid',
    message: ({ file }: { file: string }) => `the passphrase in ${file} is empty`,
  },
  'stack-not-started': {
    kind: 'conflict',
    message: ({ name, reason }: { name: string; reason: string }) =>
      `the stack is back with its data, but it cannot start: ${reason}\nOnce that is solved, run: ${commandOf({ Kind: 'roll-back-stack', Stack: name })}`,
  },
  'export-directory-missing': {
    kind: 'notFound',
    message: ({ directory }: { directory: string }) => `the directory ${directory} does not exist; create it first`,
  },
  'export-declined': {
    kind: 'invalid',
    message: () => 'nothing was exported; to export without the values of the secrets, add --no-secrets',
  },
  'node-mapping-invalid': {
    kind: 'invalid',
    message: ({ pair }: { pair: string }) => `--node needs two hostnames as OLD=NEW, not "${pair}"`,
  },
  'migrate-command-interrupted': { kind: 'unavailable', message: () => 'the command was interrupted' },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    backupCli: CodeOf<typeof backupCliError>;
  }
}
