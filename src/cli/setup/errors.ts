import { type CodeOf, defineErrors } from '../../base/index.ts';
import { COMMAND, quoteCommand } from '../../model/index.ts';

export const setupCliError = defineErrors({
  'cluster-update-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `the cluster was not updated: ${reason}`,
  },
  'node-update-invalid': {
    kind: 'invalid',
    message: ({ reason }: { reason: string }) => `no node was updated: ${reason}`,
  },
  'node-update-failed': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) => `cannot update the node ${name}: ${reason}`,
  },
  'encryption-unconfirmed': {
    kind: 'unavailable',
    message: ({ nodes }: { nodes: string }) =>
      `the setting is saved, but these nodes have not confirmed it: ${nodes}. A node with the former setting is cut off from the others, and switches when it reconnects. See ${quoteCommand({ Kind: 'show-status' })}, and then repeat this command`,
  },
  'cluster-command-failed': {
    kind: 'unavailable',
    message: ({ lines }: { lines: readonly string[] }) => lines.join('\n'),
  },
  'package-assembly-failed': {
    kind: 'invalid',
    message: ({ platform, reason }: { platform: string; reason: string }) =>
      `the ${platform} package for the servers could not be assembled (${reason}); fix that, or name other packages with --packages`,
  },
  'ssh-setup-on-windows': {
    kind: 'invalid',
    message: () => "this command shares SSH connections, which Windows' ssh cannot do; run it in WSL",
  },
  'release-key-missing': {
    kind: 'invalid',
    message: () =>
      'the packages at RUCHE_RELEASE_URL cannot be verified without a key; name its file with RUCHE_RELEASE_KEY or --packages-key',
  },
  'manager-count-invalid': {
    kind: 'invalid',
    message: ({ machines }: { machines: number }) =>
      `--managers must be an odd number, and at most the number of machines (${machines})`,
  },
  'cluster-command-interrupted': { kind: 'unavailable', message: () => 'interrupted' },
  'join-role-required': { kind: 'invalid', message: () => `--quiet needs a role: ${COMMAND.joinToken} --quiet worker` },
  'token-flag-required': {
    kind: 'invalid',
    message: () => `--token or --token-file is required; to get a token, run on a manager: ${COMMAND.joinToken}`,
  },
});

declare module '../../base/index.ts' {
  interface ErrorCodes {
    setupCli: CodeOf<typeof setupCliError>;
  }
}
