import { type CodeOf, defineErrors } from '../base/index.ts';
import { commandOf, quoteCommand } from '../model/index.ts';

export const provisionError = defineErrors({
  'ssh-target-invalid': {
    kind: 'invalid',
    message: ({ target }: { target: string }) => `invalid machine ${JSON.stringify(target)}; use [USER@]HOST[:PORT]`,
  },
  'packages-unusable': {
    kind: 'invalid',
    message: ({ source, reason }: { source: string; reason: string }) =>
      `cannot use the packages in ${source}: ${reason}; name the directory or URL of others with --packages, or build them with "npm run package"`,
  },
  'signature-unverified': {
    kind: 'invalid',
    message: ({ keyFile, reason }: { keyFile: string; reason: string }) =>
      `cannot verify the packages with the key ${keyFile}, so nothing was installed: ${reason}`,
  },
  'upgrade-skips-release': {
    kind: 'conflict',
    message: ({ level, version, through }: { level: number; version: string; through: string }) =>
      `the cluster has feature level ${level}, which is from before Ruche ${through}, so it cannot be upgraded directly to ${version}. Nothing was changed. ` +
      `First upgrade all nodes with the ruche command of version ${through}, and end any hold with ${quoteCommand({ Kind: 'release-upgrade' })}`,
  },
  'join-tokens-hidden': {
    kind: 'forbidden',
    message: () =>
      `permission denied: adding a node requires the admin role; to see your roles, run: ${commandOf({ Kind: 'show-roles' })}`,
  },
  'machine-failed': {
    kind: 'unavailable',
    message: ({ name, reason }: { name: string; reason: string }) => `${name}: ${reason}`,
  },
  'machines-failed': {
    kind: 'unavailable',
    message: ({ reasons }: { reasons: readonly string[] }) => reasons.join('\n'),
  },
  'containers-survived-kill': {
    kind: 'unavailable',
    message: ({ cgroup }: { cgroup: string }) =>
      `the cgroup ${cgroup} is still in use after its containers were killed; try again, or reboot the machine`,
  },
  'condition-not-reached': {
    kind: 'unavailable',
    message: ({ failure, reason, advice }: { failure: string; reason: string; advice: string }) =>
      `${failure} (${reason}); ${advice}`,
  },
});

/** Returns an error about one machine or node. `reason` includes the fix. */
export const machineError = (name: string, reason: string) => provisionError('machine-failed', { name, reason });

declare module '../base/index.ts' {
  interface ErrorCodes {
    provision: CodeOf<typeof provisionError>;
  }
}
