import { expect, test } from 'vitest';
import type { Grant } from '../../model/index.ts';
import { addGrants, describeLostPrivileges } from './flags.ts';

test('a grant names the privileges that the grant it replaces had', () => {
  const before: Grant[] = [
    { Role: 'operator', Stack: 'shop', Allow: ['port:443', 'network:proxy'] },
    { Role: 'operator', Stack: 'blog', Allow: ['port:80'] },
  ];
  const after = addGrants(before, { role: 'operator', stack: ['shop'], allow: ['port:443'] });
  expect(describeLostPrivileges(before, after)).toEqual([expect.stringMatching(/stack shop .*: network:proxy\./)]);
  expect(describeLostPrivileges(before, before)).toEqual([]);
});

const forPreviews: Grant = { Role: 'operator', Stack: 'shop', PreviewsOnly: true };

test('a grant for previews is never extended to their stack because an option is missing', () => {
  const flags = { role: 'operator', stack: ['blog', 'shop'], allow: ['secret:shared'] } as const;
  expect(() => addGrants([forPreviews], flags)).toThrow('add --previews-only');
  expect(addGrants([forPreviews], { ...flags, stack: ['shop'], previewsOnly: true })).toEqual([
    { ...forPreviews, Allow: ['secret:shared'] },
  ]);
});

test('a grant for previews replaces the one for their stack', () => {
  const before: Grant[] = [{ Role: 'operator', Stack: 'shop', Allow: ['host'] }];
  const after = addGrants(before, { role: 'operator', stack: ['shop'], previewsOnly: true });
  expect(after).toEqual([forPreviews]);
  expect(describeLostPrivileges(before, after)).toEqual([expect.stringContaining('privileges: host.')]);
});

test('a viewer of a stack can also operate its previews', () => {
  const viewer: Grant = { Role: 'viewer', Stack: 'shop' };
  expect(addGrants([viewer], { role: 'operator', stack: ['shop'], previewsOnly: true })).toEqual([viewer, forPreviews]);
  expect(addGrants([forPreviews], { role: 'viewer', stack: ['shop'] })).toEqual([forPreviews, viewer]);
});
