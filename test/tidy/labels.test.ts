import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { clusterLabels, type LabelRule, serviceLabels } from '../../src/model/index.ts';

test('docs/reference/labels.md matches the registered Ruche labels', () => {
  const page = readFileSync(new URL('../../docs/reference/labels.md', import.meta.url), 'utf8');
  const rows = page.split('\n').filter((line) => line.startsWith('| `ruche.'));
  const rules: ReadonlyArray<readonly [string, LabelRule]> = Object.entries({
    ...serviceLabels,
    ...clusterLabels,
  });
  const expected = rules.map(
    ([label, rule]) =>
      `| \`${label}\` | ${rule.choices?.join(', ') ?? rule.type} | ${rule.default} | ${rule.description} |`,
  );
  expect(rows).toEqual(expected);
});
