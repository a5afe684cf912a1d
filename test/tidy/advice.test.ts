// Checks the commands that messages suggest. Users may not have the docker CLI, and they paste what they read.
import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { apiError } from '../../src/api/errors.ts';
import { responseError } from '../../src/client/index.ts';

const SOURCES = globSync('src/**/*.ts').filter((file) => !file.endsWith('.test.ts'));

const REPLACED_COMMANDS =
  /docker (swarm (init|join|leave)|node (ls|update|promote|demote)|service (logs|ls|ps|scale)|stack (ls|ps|rm)|network (ls|rm)|(secret|config) (create|ls|rm))\b/;

/** The files that have a reason to name such a command. */
const EXCEPTIONS = [
  // It has Docker's own messages, which the client rewords.
  'src/api/errors.ts',
  // The advice is for nodes that are too old for `ruche logs`.
  'src/api/v1/logs/node-client.ts',
  'src/client/api-client.ts',
  // It answers an update through Docker's API.
  'src/control/services/autoscale/requests.ts',
  // These commands go to a Docker Engine.
  'src/engine/errors.ts',
  'src/provision/join.ts',
];

function namesReplacedCommand(file: string): boolean {
  const lines = readFileSync(file, 'utf8').split('\n');
  return lines.some((line) => !/^\s*(\/\/|\/?\*)/.test(line) && REPLACED_COMMANDS.test(line));
}

test('messages do not name a docker command that a ruche command replaces', () => {
  expect(SOURCES.filter(namesReplacedCommand).sort()).toEqual(EXCEPTIONS);
});

/** Matches a suggested command whose first argument is the name of a volume, and captures the expression for it. */
const VOLUME_ARGUMENT = /(?:ruche|docker) volume (?:[a-z]+ )+(?:--purge )?\$\{([^}]+)\}/g;
/** Quoted names, and expressions that are not names of volumes. */
const SAFE_ARGUMENT = /formatShellArgument|^quote\(|^argument$|^kind$|^ids\.|^IsTrashed |^owner\?\.Spec\.Name /;

// The name of a volume record can be a host path, which an operator chooses and an administrator may paste.
test('suggested commands quote the names of volumes', () => {
  const unquoted = SOURCES.flatMap((file) => {
    const expressions = Array.from(readFileSync(file, 'utf8').matchAll(VOLUME_ARGUMENT), (match) => match[1] ?? '');
    return expressions.filter((expression) => !SAFE_ARGUMENT.test(expression)).map((each) => `${file}: ${each}`);
  });
  expect(unquoted).toEqual([]);
});

test.each([
  ['not-a-manager', 'Use "ruche init" or "ruche join"'],
  ['already-in-swarm', 'Use "ruche leave"'],
] as const)("the client rewords Docker's advice for %s", (code, advice) => {
  const { message } = apiError(code);
  expect(responseError({ status: 503, message }).message).toContain(advice);
});
