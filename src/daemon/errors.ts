import { type CodeOf, defineErrors } from '../base/index.ts';

export const daemonError = defineErrors({
  'configuration-unreadable': {
    kind: 'invalid',
    message: ({ file, reason }: { file: string; reason: string }) =>
      `failed to read configuration file ${file}: ${reason}`,
  },
  'configuration-key-unknown': {
    kind: 'invalid',
    message: ({ file, key, nearest }: { file: string; key: string; nearest?: string | undefined }) =>
      `unknown key "${key}" in configuration file ${file}${nearest === undefined ? '' : `; did you mean "${nearest}"?`}`,
  },
  'configuration-value-invalid': {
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
    }) =>
      `invalid configuration file ${file}: "${key}" must be ${expected}${value === undefined ? '' : `, not ${value}`}`,
  },
  'flag-value-invalid': {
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
      `the directory for socket ${path} does not exist; run "mkdir -p ${directory}", or choose another path with --socket ("socket" in the configuration)`,
  },
  'configuration-log-defaults-invalid': {
    kind: 'invalid',
    message: ({ file, reason }: { file: string; reason: string }) =>
      `${file}: cannot use "logDriver" and "logOptions": ${reason}`,
  },
  'configuration-problems': {
    kind: 'invalid',
    message: ({ problems }: { problems: string }) =>
      `the daemon cannot start with this configuration:\n${problems.replaceAll(/^/gm, '  - ')}`,
  },
  'not-root': {
    kind: 'forbidden',
    message: () =>
      'the daemon needs root to run containers and networks; start it with sudo, or use --engine docker as a user with access to the Docker Engine',
  },
});

declare module '../base/index.ts' {
  interface ErrorCodes {
    daemon: CodeOf<typeof daemonError>;
  }
}
