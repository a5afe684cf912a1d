import { type CodeOf, defineErrors } from '../base/index.ts';

export const daemonError = defineErrors({
  'configuration-unreadable': {
    kind: 'invalid',
    message: ({ file, reason }: { file: string; reason: string }) =>
      `the configuration ${file} can't be read: ${reason}`,
  },
  'configuration-key-unknown': {
    kind: 'invalid',
    message: ({ file, key, nearest }: { file: string; key: string; nearest?: string | undefined }) =>
      `the configuration ${file} has a key "${key}" that Ruche does not know${nearest === undefined ? '' : `; did you mean "${nearest}"?`}`,
  },
  'configuration-value-wrong': {
    kind: 'invalid',
    message: ({
      file,
      key,
      expected,
      value,
    }: {
      file: string;
      key: string;
      expected: string;
      value?: string | undefined;
    }) => `the configuration ${file}: "${key}" must be ${expected}${value === undefined ? '' : `, not ${value}`}`,
  },
  'flag-value-wrong': {
    kind: 'invalid',
    message: ({ flag, expected, value }: { flag: string; expected: string; value: string }) =>
      `${flag} must be ${expected}, not ${value}`,
  },
  'tls-file-unreadable': {
    kind: 'invalid',
    message: ({ key, reason }: { key: string; reason: string }) =>
      `"${key}" in the configuration must be the path of a readable PEM file: ${reason}`,
  },
  'socket-directory-missing': {
    kind: 'invalid',
    message: ({ path, directory }: { path: string; directory: string }) =>
      `the directory of the socket ${path} is not there: mkdir -p ${directory}, or choose another path with --socket ("socket" in the configuration)`,
  },
  'configuration-problems': {
    kind: 'invalid',
    message: ({ problems }: { problems: string }) =>
      `the daemon can't start with this configuration:\n${problems.replaceAll(/^/gm, '  - ')}`,
  },
  'not-root': {
    kind: 'forbidden',
    message: () =>
      'the daemon runs containers and networks and needs root: start it with sudo, or with --engine docker as somebody who may use the Docker Engine',
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    daemon: CodeOf<typeof daemonError>;
  }
}
