import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

test('the monitoring reference lists exactly the alert rules of the example', () => {
  const sections = readFileSync('docs/reference/monitoring.md', 'utf8').split('\n## ');
  const documented = sections.find((text) => text.startsWith('Set up alerts'))?.match(/(?<=^\| `).+?(?=` \|)/gm);
  const rules = readFileSync('examples/monitoring/alerts.yml', 'utf8').match(/(?<=expr: ).+/g);
  expect(rules).not.toBeNull();
  expect(documented).toEqual(rules);
});
