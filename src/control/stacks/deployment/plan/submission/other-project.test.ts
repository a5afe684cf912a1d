import { expect, test } from 'vitest';
import { ComposeWorld } from '../../../../../../test/support/control/compose-world.ts';
import type { CheckoutRecord } from '../../../../../model/index.ts';

const Folder = { Path: '/home/ann/shop', ID: '1:100' };
const elsewhere = { Path: '/home/bob/shop', ID: '2:200' };
const Repository = { Path: '.', Roots: ['root'], Remotes: ['git.example.com/shop'] };

const db = { image: 'postgres:17', volumes: ['data:/data'] };
const web = { image: 'shop:1' };
const PROJECTS = {
  unchanged: { db, web },
  'new tag': { db, web: { image: 'shop:2' } },
  edited: { db, web: { ...web, command: 'other' } },
  smaller: { db },
  'other program': { db, web: { image: 'blog:1' } },
};
const ALL = Object.keys(PROJECTS);
const CHANGED = ['edited', 'smaller', 'other program'];

function deployed(Checkout: CheckoutRecord, services: Record<string, object> = PROJECTS.unchanged): ComposeWorld {
  const world = new ComposeWorld({ db: {}, web: {} });
  world.up(services, { fields: { Checkout, IsNamedByFolder: true } });
  return world;
}

test.each<[string, CheckoutRecord, CheckoutRecord, string[]]>([
  ['the same folder after a move', { Folder }, { Folder: { ...Folder, Path: '/srv/shop' } }, []],
  ['the same folder after "git init"', { Folder }, { Folder, Repository }, []],
  ['a fresh clone', { Folder, Repository }, { Folder: elsewhere, Repository: { ...Repository, Roots: [] } }, []],
  ['a new folder at the same path', { Folder }, { Folder: { ...Folder, ID: '2:200' } }, ['other program']],
  ['any folder after an upgrade', {}, { Folder }, ['other program']],
  ['another folder without Git', { Folder }, { Folder: elsewhere }, CHANGED],
  ['a repository, after a folder without Git', { Folder }, { Folder: elsewhere, Repository }, CHANGED],
  ['a folder without Git, after a repository', { Folder, Repository }, { Folder: elsewhere }, CHANGED],
  ['another repository', { Repository }, { Repository: { Path: '.', Roots: ['other'] } }, ALL],
  ['another path in the repository', { Repository }, { Repository: { ...Repository, Path: 'blog/shop' } }, ALL],
])('a deployment from %s asks only about what may be another project', (_source, earlier, Checkout, expected) => {
  const world = deployed(earlier);
  const asked = Object.entries(PROJECTS).filter(([, services]) => {
    const { findings } = world.plan(services, { fields: { Checkout, IsNamedByFolder: true } });
    return findings.some(({ accept }) => accept === 'project:shop');
  });
  expect(asked.map(([name]) => name)).toEqual(expected);
});

const fromElsewhere = { Checkout: { Folder: elsewhere }, IsNamedByFolder: true };

test.each([{ IsNamedByFolder: false }, { Accepted: ['project:shop'] }])('%j ends the question', (fields) => {
  const world = deployed({ Folder });
  expect(world.up(PROJECTS.edited, { fields: { ...fromElsewhere, ...fields } }).omissions).toEqual([]);
  expect(world.up(PROJECTS.smaller, { fields: fromElsewhere }).omissions).toEqual([]);
});

test('another build is no new tag of the same program', () => {
  const world = deployed({ Folder }, { web: { image: 'shop-web:build-000000000001' } });
  const { omissions } = world.up({ web: { image: 'shop-web:build-000000000002' } }, { fields: fromElsewhere });
  expect(omissions).toEqual(['project:shop']);
});

test('another project does not get the volumes of a removed stack', () => {
  const world = deployed({ Folder });
  world.remove();
  expect(world.up(PROJECTS.edited, { fields: fromElsewhere }).omissions).toEqual(['project:shop']);
});
