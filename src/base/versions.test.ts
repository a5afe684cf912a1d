import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { isOlderVersion, releaseOf } from './versions.ts';

test.each([
  [['0.6.0', '0.7.0-dev', '0.7.0-rc.2', '0.7.0-rc.10', '0.7.0', '0.7.1', '0.10.0', '1.0.0']],
  [['unknown', '2.9', '2.28', '2.36', '2.36.1', '3']],
])('orders %j', (versions) => {
  for (const [index, version] of versions.entries())
    expect(versions.filter((other) => isOlderVersion(other, version))).toEqual(versions.slice(0, index));
});

test.each([
  ['5.19.0-46-generic', '5.19.0'],
  ['5.15.153.1-microsoft-standard-WSL2', '5.15.153'],
  ['1.1.5+ds1', '1.1.5'],
  ['2.36', '2.36.0'],
  ['20.10.07', '20.10.7'],
])('the release of %s is %s', (version, release) => {
  expect(releaseOf(version)).toBe(release);
});

test('any two texts can be compared, and never precede each other both ways', async () => {
  const text = fc.oneof(fc.string(), fc.stringMatching(/^\d{1,20}(\.\d{1,3}){0,3}(-[a-z0-9.]{1,5})?$/));
  const property = fc.property(text, text, (a, b) => !(isOlderVersion(a, b) && isOlderVersion(b, a)));
  await fc.assert(property, { seed: 160 });
});
