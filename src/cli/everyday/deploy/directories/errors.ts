import { type CodeOf, defineErrors } from '../../../../base/index.ts';
import { COMMAND, commandLine } from '../../../../model/index.ts';

export const directoryError = defineErrors({
  /** The files cannot be a part of a revision. */
  'directory-unsuitable': { kind: 'invalid', message: ({ reason }: { reason: string }) => reason },
  'directory-changed': {
    kind: 'conflict',
    message: ({ file }: { file: string }) =>
      `${file} changed while it was being read; stop the program that writes to it`,
  },
  'directory-keeps-too-much': {
    kind: 'invalid',
    message: ({ path }: { path: string }) =>
      `${path} has too many untracked files from earlier deployments; to remove those that this checkout does not have, add "--remove-untracked ${path}"`,
  },
  'directory-layer-missing': {
    kind: 'conflict',
    message: ({ path }: { path: string }) =>
      `this manager has no copy of the deployed files in ${path}; try again, or deploy from a checkout that has all of them`,
  },
  'directory-git-failed': {
    kind: 'invalid',
    message: ({ repository, reason }: { repository: string; reason: string }) =>
      `Git is needed to distinguish the project's files from local data, but it failed in ${repository}: ${reason}`,
  },
  'directory-choice-missing': {
    kind: 'invalid',
    message: ({ findings }: { findings: readonly string[] }) =>
      [
        'the project has local data, which may be test data or the real data of this application:',
        ...findings.map((finding) => `  ${finding}`),
        'To copy it to the cluster, stop what writes to it and add "--local-data copy". To start without it, add "--local-data skip".',
        'To choose for one directory, write "--local-data PATH=copy".',
      ].join('\n'),
  },
  'directory-choice-invalid': {
    kind: 'invalid',
    message: ({ value }: { value: string }) =>
      `invalid --local-data ${value}: use copy, skip, PATH=copy or PATH=skip, where PATH is a directory that a service writes to`,
  },
  'directory-node-unknown': {
    kind: 'conflict',
    message: ({ path, volume, stack }: { path: string; volume: string; stack: string }) =>
      `the plan does not put ${path} on exactly one node; copy it with "${commandLine(COMMAND.volumeImport, volume, path, '--stack', stack, '--node', 'NODE')}", and deploy again`,
  },
});

declare module '../../../../base/index.ts' {
  interface ErrorCodes {
    directory: CodeOf<typeof directoryError>;
  }
}
