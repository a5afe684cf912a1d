import { expect, test } from 'vitest';
import { stackOf } from '../../../../../test/support/compose-model.ts';
import type { PullPolicy } from '../../../../model/index.ts';
import { choosePullOrBuild } from './pull-or-build.ts';

const CODE = 'build: {dockerfile_inline: FROM scratch}';
const NO_CODE = 'build: ./absent';

function choose(keys: string, deployed: Parameters<typeof choosePullOrBuild>[1] = { Revision: 0 }, pull?: PullPolicy) {
  const project = stackOf({ files: { 'compose.yaml': `name: shop\nservices: {web: {${keys}}}` } });
  const { stack, notes, questions } = choosePullOrBuild(project, deployed, pull);
  const choice = stack.services[0]?.build === undefined ? 'pulled' : 'built';
  // A plan omits the notes of a stack that the last revision had, so a pulled image must be explained apart from them.
  const isExplained =
    choice === 'pulled'
      ? notes.length > 0
      : stack.notes.some(({ message }) => message.startsWith('The image is built'));
  return { choice, isExplained, questions };
}

test.each([
  [`image: app, ${CODE}`, 'built', true],
  [`image: app, ${CODE}, pull_policy: missing`, 'built', true],
  [`image: app, ${CODE}, pull_policy: always`, 'pulled', true],
  [`image: app, ${NO_CODE}, pull_policy: missing`, 'pulled', true],
  [`image: app, ${NO_CODE}, pull_policy: build`, 'built', false],
  [`${NO_CODE}, pull_policy: always`, 'built', true],
])('with %s, the image is %s', (keys, choice, isExplained) => {
  expect(choose(keys)).toEqual({ choice, isExplained, questions: [] });
});

test("a registry's image replaces a built one only on request and after confirmation", () => {
  const built = { Revision: 1, Record: { Builds: { shop_web: {} } } };
  const always = `image: app, ${CODE}, pull_policy: always`;
  expect(choose(`image: app, ${NO_CODE}`, built).choice).toBe('built');
  expect(choose(always, built).questions).toHaveLength(1);
  expect(choose(always, { Revision: 1 }).questions).toHaveLength(1);
  expect(choose(always, { Revision: 1, Record: {} }).questions).toEqual([]);
});

test('a context without a Dockerfile needs confirmation, because it may be misspelled', () => {
  expect(choose(`image: app, ${NO_CODE}`).questions).toEqual([expect.stringContaining('absent has no Dockerfile')]);
});

test.each(['never', 'missing'] as const)('--pull %s builds instead of using an old image', (pull) => {
  expect(choose(`image: app, ${CODE}, pull_policy: always`, undefined, pull).choice).toBe('built');
});
