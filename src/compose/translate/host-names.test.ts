import { expect, test } from 'vitest';
import { stackOf } from '../../../test/support/compose-model.ts';

function unresolved(keys: string): string[] {
  const compose = `
name: shop
services:
  db: {image: postgres, networks: [back]}
  cache: {image: redis, container_name: redis}
  web: {image: nginx, ${keys}}
networks: {back: {}}`;
  const { notes } = stackOf({ files: { 'compose.yaml': compose, 'all.env': 'DB_HOST=db' } });
  return notes.flatMap(({ message }) => /cannot resolve (\S+)\. /.exec(message)?.[1] ?? []);
}

test.each([
  ['db', 'environment: [DB_HOST=db]'],
  ['db', 'environment: {URL: "postgres://user:secret@db/shop"}'],
  ['redis', 'network_mode: bridge, links: [cache], command: "serve --cache=redis:6379"'],
  ['shop-cache-1', 'healthcheck: {test: "curl http://shop-cache-1/"}'],
  ['host.docker.internal', 'environment: {SMTP_SERVER: host.docker.internal}'],
])('warns that a service cannot resolve %s with %s', (host, keys) => {
  expect(unresolved(keys)).toEqual([host]);
});

test.each([
  'environment: [DB_HOST=db], networks: [back]',
  'environment: [DB_HOST=db], extra_hosts: ["db:192.0.2.1"]',
  'environment: {DRIVER: db, URL: "redis://db:1234@redis", API: "https://example.com"}',
  'env_file: all.env',
  'environment: {VIRTUAL_HOST: db, IMG: "db:16"}',
])('does not warn about %s', (keys) => {
  expect(unresolved(keys)).toEqual([]);
});
