import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { Service } from '../../../model/index.ts';
import { requireLoadableDump } from './dump-release.ts';

const ofPostgres = (version: string) =>
  `--\nCREATE ROLE app;\n-- Dumped from database version ${version}\nSET a = 1;\n`;
const ofMysql = (version: string) => `-- All databases of ${version}\nUSE mysql;\n`;

async function load(server: string, dump: string, chunkBytes = 1_000, labels = {}): Promise<string> {
  const Labels = { 'ruche.database.server': server, 'ruche.database.directory': '/data', ...labels };
  async function* chunks() {
    for (let at = 0; at < dump.length; at += chunkBytes) yield Buffer.from(dump.slice(at, at + chunkBytes));
  }
  const loader = { Spec: { Name: 'shop_db', Labels } } as unknown as Service;
  return Buffer.concat(await Array.fromAsync(requireLoadableDump(loader, chunks()))).toString();
}

test.each([
  ['MariaDB 10.11', 'MariaDB 11.8', ofMysql('11.8.2-MariaDB-ubu2404')],
  ['MySQL 8.0', 'MySQL 8.4', ofMysql('8.4.3')],
  ['MariaDB 11.8', 'MySQL 8.4', '-- MySQL dump\n-- Server version\t8.4.3\n'],
  ['PostgreSQL 17', 'PostgreSQL 18', ofPostgres('18.1 (Debian 18.1-1.pgdg13+2)')],
])('%s refuses a dump of %s, wherever its chunks end', async (server, writer, dump) => {
  const property = fc.asyncProperty(fc.integer({ min: 1, max: dump.length }), async (chunkBytes) => {
    await expect(load(server, dump, chunkBytes)).rejects.toThrow(`cannot load this dump of ${writer};`);
  });
  await fc.assert(property, { seed: 1, numRuns: 30 });
});

test.each([
  ['MariaDB 11.8', ofMysql('10.11.9-MariaDB')],
  ['MySQL 8.4', ofMysql('8.4.9')],
  ['PostgreSQL 18', ofPostgres('9.6.24') + ofPostgres('99')],
  ['PostgreSQL', ofPostgres('18.1')],
  ['PostgreSQL 18', 'no version\n'],
])('%s gets all of %j', async (server, dump) => {
  expect(await load(server, dump, 7)).toBe(dump);
});

test("the service's own command gets any dump", async () => {
  const dump = ofPostgres('18.1');
  expect(await load('PostgreSQL 17', dump, 7, { 'ruche.backup.restore-command': 'psql' })).toBe(dump);
});
