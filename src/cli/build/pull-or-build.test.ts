import { expect, test } from 'vitest';
import { stackOf } from '../../../test/support/compose-model.ts';
import { choosePullOrBuild } from './pull-or-build.ts';

const CODE = 'build: {dockerfile_inline: FROM scratch}';
const NO_CODE = 'build: ./absent';

function choose(keys: string, builds = {}) {
  const project = stackOf({ files: { 'compose.yaml': `name: shop\nservices: {web: {${keys}}}` } });
  const { stack, questions } = choosePullOrBuild(project, builds);
  const choice = stack.services[0]?.build === undefined ? 'pulled' : 'built';
  const isExplained = stack.notes.some(({ message }) => message.startsWith(`The image is ${choice}`));
  return { choice, isExplained, questions };
}

test.each([
  [`image: app, ${CODE}`, 'built', true],
  [`image: app, ${CODE}, pull_policy: missing`, 'built', true],
  [`image: app, ${CODE}, pull_policy: always`, 'pulled', true],
  [`image: app, ${NO_CODE}`, 'pulled', true],
  [`image: app, ${NO_CODE}, pull_policy: build`, 'built', false],
  [`${NO_CODE}, pull_policy: always`, 'built', true],
])('with %s, the image is %s', (keys, choice, isExplained) => {
  expect(choose(keys)).toEqual({ choice, isExplained, questions: [] });
});

test("a registry's image replaces a built one only on request and after confirmation", () => {
  const builds = { shop_web: {} };
  expect(choose(`image: app, ${NO_CODE}`, builds).choice).toBe('built');
  expect(choose(`image: app, ${CODE}, pull_policy: always`, builds).questions).toHaveLength(1);
});
