/**
 * The messages that end with what a command has printed in a container. Stored failures and the reports of nodes quote
 * them as plain text, so the same table both writes them and finds them again. Add a wording instead of changing one.
 */
const wordings = {
  'health-check': (streak: string, exitCode: string) =>
    `the health check failed ${streak}, most recently with exit code ${exitCode}`,
  // A Docker Engine has the same wording.
  'health-timeout': (duration: string) => `Health check exceeded timeout (${duration})`,
  hook: (exitCode: string) => `the command exited with code ${exitCode}`,
  backup: (exitCode: string) => `the backup command exited with code ${exitCode}`,
  drill: (service: string) => `with output from ${service}`,
  restore: (exitCode: string) => `the restore command exited with code ${exitCode}`,
};
type Kind = keyof typeof wordings;

/** Describes how a command has ended, followed by its output if it has any. The details cannot contain any of `:,;`. */
export function commandFailure<K extends Kind>(
  kind: K,
  details: Parameters<(typeof wordings)[K]>,
  output: string,
): string {
  const describe: (...details: string[]) => string = wordings[kind];
  return describe(...details) + (output && `: ${output}`);
}

const patterns = Object.values(wordings).map((describe) => {
  const source = describe('*', '*')
    .replace(/[^\w *]/g, '\\$&')
    .replaceAll('*', '[^:,;]+');
  return new RegExp(`(${source}): .*`, 's');
});

/** runc quotes a program that it cannot find, which is often a whole command line. */
const QUOTED_PROGRAM = [/(\bexec: ")(?:\\.|[^"\\])+/g, /(": stat ).+?(?=: no such file|$)/gs];

/** Cuts off a message where a `commandFailure` in it starts to quote the output, and hides the command that runc quotes. */
export function withoutCommandOutput(message: string): string {
  const withoutOutput = patterns.reduce((text, pattern) => text.replace(pattern, '$1'), message);
  return QUOTED_PROGRAM.reduce((text, pattern) => text.replace(pattern, '$1[hidden]'), withoutOutput);
}
