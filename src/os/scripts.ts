import { readFileSync } from 'node:fs';

/** The fixed shell and Perl programs in the folder `scripts`. They take their input as arguments or on standard input. */
export const SCRIPT_NAMES = [
  'backup-command.sh',
  'copy-if-empty.sh',
  'database-login.sh',
  'database-password.sh',
  'detect-wireguard.sh',
  'enter-jail.sh',
  'find-databases.sh',
  'ingress-monitor.pl',
  'inspect-machine.sh',
  'mysql-ready.sh',
  'mysql.sh',
  'postgresql-ready.sh',
  'postgresql.sh',
  'stage-shared-sources.sh',
  'sum-file-sizes.sh',
] as const;

type ScriptName = (typeof SCRIPT_NAMES)[number];

/** The bundler defines this, because a bundle is a single file. */
declare const BUNDLED_SCRIPTS: Readonly<Record<ScriptName, string>> | undefined;

const HEADER_COMMENT = /^(#.*\n)+/;

/** Returns the text of a program for `sh -c` or `perl -e`. It omits the header, which would clutter the output of `ps`. */
export function readScript(name: ScriptName): string {
  if (typeof BUNDLED_SCRIPTS !== 'undefined') return BUNDLED_SCRIPTS[name];
  return readFileSync(new URL(`scripts/${name}`, import.meta.url), 'utf8').replace(HEADER_COMMENT, '');
}
