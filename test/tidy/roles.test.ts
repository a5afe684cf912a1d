/** A scan that forgets previews, clones or runs reports or protects the wrong services. See src/model/access/service-role.ts. */
import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

/** The control loops and the dispatcher serve every role alike. The code in these folders must choose. */
const FOLDERS = ['src/status', 'src/daemon/metrics', 'src/api/v1/what-if', 'src/control/data/backups'];

const SCANS_OF_ALL_ROLES: Readonly<Record<string, number>> = {
  // It reports the previews and clones whose volumes could not be deleted.
  'src/status/stacks.ts': 1,
  // Every service takes capacity, so each one is part of the cache key.
  'src/api/v1/what-if/recent-surveys.ts': 1,
};

test('reports and backups scan services and stacks through servicesFor and stacksFor', () => {
  const files = FOLDERS.flatMap((folder) => globSync(`${folder}/**/*.ts`)).filter((file) => !file.endsWith('.test.ts'));
  const counts = files.map((file) => [file, readFileSync(file, 'utf8').match(/\.list\('(service|stack)'\)/g)?.length]);
  expect(Object.fromEntries(counts.filter(([, count]) => count !== undefined))).toEqual(SCANS_OF_ALL_ROLES);
});
