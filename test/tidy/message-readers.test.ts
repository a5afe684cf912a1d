import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

/** An expression that holds a message for people, to judge by its name. */
const MESSAGE = String.raw`(?:\b(?:\w*Message|message|Err|Error|[wW]arning|reason|Problem|note)\b|[mM]essageOf\(\w+\))`;

/** A comparison with a variable is allowed, because it only detects a change. */
const READS = [
  String.raw`${MESSAGE}\??\.(startsWith|endsWith|includes|match|search|indexOf)\(`,
  String.raw`${MESSAGE}\.split\(.*\)\.(some|every|includes)\(`,
  String.raw`(\.test|\.exec|\]\.includes)\([\w.?]*${MESSAGE}( \?\? '')?\)`,
  String.raw`${MESSAGE} [!=]== ([A-Z_]{4,}\b|\w+\(|['"\x60][^'"\x60]* )`,
  String.raw`\.(startsWith|endsWith|includes)\(\w+_(WARNING|MESSAGE)\)`,
].map((source) => new RegExp(source));

const readsMessage = (code: string) => READS.some((pattern) => pattern.test(code));

/** These files and folders classify the errors of the kernel or of other programs, which have no codes. */
const FOREIGN_TEXT = [
  'api/docker/proxy/networks.ts',
  // A Docker Engine reports the failure of a build only as text.
  'cli/everyday/deploy/build/errors.ts',
  // Node.js gives a leaked file the same code as many unrelated errors.
  'daemon/process.ts',
  'engine/',
  'images/',
  'ingress/haproxy.ts',
  'network/kernel/',
  'volumes/backups/restic.ts',
];

/** These files read Ruche's own text. Do not add to them: give the error, status or warning a code instead. */
const OWN_TEXT = [
  // These facts are stored or sent only as text.
  'ca/verify-peer.ts',
  'control/services/update/fallback.ts',
  'manager/dispatcher/liveness/node-states.ts',
  // The error has passed through a Docker Engine, which keeps only its text.
  'node/runtime/docker/missed-starts.ts',
  // These keep a secret or the name of a hidden service out of a message, whatever its wording is.
  'agent/container/file-contents.ts',
  'control/stacks/visibility/visible-view.ts',
];

test('decisions read codes, and not messages', () => {
  const files = globSync('{src,web}/**/*.{ts,tsx}').filter((file) => !/\.test\.tsx?$/.test(file));
  const isForeign = (file: string) => FOREIGN_TEXT.some((path) => file.startsWith(`src/${path}`));
  const readers = files.filter((file) => !isForeign(file) && readsMessage(readFileSync(file, 'utf8')));
  expect(readers.sort()).toEqual(OWN_TEXT.map((file) => `src/${file}`).sort());
});

test.each([
  'warnings.filter((text) => !text.endsWith(UNSCHEDULED_WARNING))',
  'node.Status.Message === HOST_UNREACHABLE',
  "[STOPPED, EXITED].includes(node.Status.Message ?? '')",
  "task.Status.Err?.startsWith('no suitable node')",
  "error.message === 'no leader'",
  '/timed out/.test(messageOf(error))',
])('the check finds %s', (code) => {
  expect(readsMessage(code)).toBe(true);
});
