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
