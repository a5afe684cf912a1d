import { expect, test } from 'vitest';
import type { Grant } from './grant.ts';
import { Permissions } from './permissions.ts';
import { parsePreviewStack, previewOfObjectName } from './preview-name.ts';
import { narrowGrants } from './token-scope.ts';

const previewsOnly: Grant = { Role: 'operator', Stack: 'shop', PreviewsOnly: true, Allow: ['host:*.shop.test'] };

test('a stack name belongs to at most one preview', () => {
  expect(parsePreviewStack('shop-staging--preview-pr-1')).toEqual({ parent: 'shop-staging', name: 'pr-1' });
  const others = ['shop', '--preview-a', 'shop--preview-', 'shop--preview-A', 'shop--preview-a_b', 'shop--preview-a.b'];
  for (const stack of [...others, 'shop--preview-a--preview-b', `shop--preview-${'a'.repeat(40)}`])
    expect(parsePreviewStack(stack), stack).toBeUndefined();
  expect(previewOfObjectName('my_shop--preview-a_data_1')).toBe('my_shop--preview-a');
  expect(previewOfObjectName('shop_data')).toBeUndefined();
});

test('a grant for a stack covers its previews, and one for previews covers nothing else', () => {
  const stacks = [undefined, 'shop', 'shop--preview-a', 'blog--preview-a', 'shop-eu--preview-a', 'shop--preview-a_b'];
  const operated = (permissions: Permissions) => stacks.filter((stack) => permissions.operates(stack));
  expect(operated(new Permissions([{ Role: 'operator', Stack: 'shop' }]))).toEqual(['shop', 'shop--preview-a']);
  expect(operated(new Permissions([previewsOnly]))).toEqual(['shop--preview-a']);
  expect(new Permissions([previewsOnly]).views('shop')).toBe(false);
});

test('the scope of a token never widens a grant for previews', () => {
  expect(narrowGrants([previewsOnly], { Stack: 'shop' })).toEqual([previewsOnly]);
  expect(narrowGrants([previewsOnly], { Stack: 'blog' })).toEqual([]);
  for (const scope of [{ ReadOnly: true }, { Stack: 'shop', ReadOnly: true }])
    expect(narrowGrants([previewsOnly], scope)).toEqual([{ Role: 'viewer', Stack: 'shop', PreviewsOnly: true }]);
  const viewer = { Role: 'viewer', Stack: 'shop' } as const;
  expect(narrowGrants([viewer, previewsOnly], { Stack: 'shop' })).toEqual([viewer, previewsOnly]);
});
