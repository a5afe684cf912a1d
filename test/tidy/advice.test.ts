// Checks the commands that messages suggest. Users may not have the docker CLI, and they paste what they read.
import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { apiError } from '../../src/api/errors.ts';
import { responseError } from '../../src/client/index.ts';
import { COMMAND } from '../../src/model/index.ts';

const SOURCES = globSync('src/**/*.ts').filter((file) => !file.endsWith('.test.ts'));

/** The docker commands that a ruche command replaces. */
const REPLACED_COMMANDS =
  /docker (swarm (init|join|leave)|node (ls|update|promote|demote)|service (logs|ls|ps|scale)|stack (ls|ps|rm)|network (ls|rm)|(secret|config) (create|ls|rm))\b/;

/** The files that have a reason to name such a command. */
const EXCEPTIONS = [
  // It has Docker's own messages, which the client rewords.
  'src/api/errors.ts',
  // The advice is for nodes that are too old for `ruche logs`.
  'src/api/v1/logs/node-client.ts',
  'src/client/api-client.ts',
  // These commands go to a Docker Engine.
  'src/engine/errors.ts',
  'src/provision/join.ts',
];

function namesReplacedCommand(file: string): boolean {
  const mentioned = new Set(readFileSync(file, 'utf8').match(/(?<=COMMAND\.)\w+/g));
  return Object.entries(COMMAND).some(([key, name]) => mentioned.has(key) && REPLACED_COMMANDS.test(name));
}

test('messages do not name a docker command that a ruche command replaces', () => {
  expect(SOURCES.filter(namesReplacedCommand).sort()).toEqual(EXCEPTIONS);
});

test.each([
  ['not-a-manager', 'Use "ruche init" or "ruche join"'],
  ['already-in-swarm', 'Use "ruche leave"'],
] as const)("the client rewords Docker's advice for %s", (code, advice) => {
  const { message } = apiError(code);
  expect(responseError({ status: 503, message }).message).toContain(advice);
});
