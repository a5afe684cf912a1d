import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

test('the monitoring guide lists exactly the alert rules of the example', () => {
  const documented = readFileSync('docs/guides/monitoring.md', 'utf8').match(/(?<=^\| `).+?(?=` \|)/gm);
  const rules = readFileSync('examples/monitoring/alerts.yml', 'utf8').match(/(?<=expr: ).+/g);
  expect(rules).not.toBeNull();
  expect(documented).toEqual(rules);
});
