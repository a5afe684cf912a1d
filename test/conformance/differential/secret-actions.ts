import type { Actions, Scenario } from './scenario.ts';
import { reference } from './steps.ts';

const base64 = (text: string) => Buffer.from(text).toString('base64');
const pickKind = (s: Scenario) => s.pick(['secret', 'config'] as const);

export function createSecretOrConfig(s: Scenario, kind = pickKind(s)): void {
  const body = { Name: s.newName(kind), Labels: s.labels(), Data: base64(`value ${s.next()}`) };
  s.post(`/${kind}s/create`, { body: s.chance(15) ? { ...body, Templating: { Name: 'golang' } } : body });
}

function createInvalid(s: Scenario): void {
  const kind = pickKind(s);
  const Name = s.newName('probe');
  const fault = s.pick([{ Data: '' }, { Name: `${Name}!` }, { Name: '' }, { Name: `${Name}${'x'.repeat(64)}` }]);
  s.post(`/${kind}s/create`, { body: { Name, Data: base64('x'), ...fault }, undo: `/${kind}s/${Name}` });
}

function createDuplicate(s: Scenario): void {
  const kind = pickKind(s);
  s.post(`/${kind}s/create`, { body: { Name: s.name(kind), Data: base64('again') } });
}

function update(s: Scenario): void {
  const kind = pickKind(s);
  const name = s.name(kind);
  const labels = { Labels: { revision: String(s.next()) } };
  s.post(`/${kind}s/${s.refer(kind, name)}/update`, {
    query: { version: s.chance(85) ? reference('version', kind, name) : s.pick(['1', 'x', '']) },
    mergeInto: `/${kind}s/${name}`,
    body: s.pick([labels, labels, { Labels: null }, { Data: base64('changed') }, { Name: `${name}-renamed` }]),
  });
}

function inspect(s: Scenario): void {
  const kind = pickKind(s);
  s.get(`/${kind}s/${s.refer(kind)}`);
}

function list(s: Scenario): void {
  const kind = pickKind(s);
  s.list(`/${kind}s`, [
    s.labelFilter(),
    { name: [s.pick([s.name(kind), s.prefix, kind])] },
    { names: [s.name(kind), s.name(kind)] },
    { id: [s.refer(kind)] },
    s.chance(20) ? { driver: ['x'] } : {},
  ]);
}

function remove(s: Scenario): void {
  const kind = pickKind(s);
  if (s.chance(85)) s.delete(`/${kind}s/${s.refer(kind)}`);
  else s.cli(kind, 'rm', s.refer(kind));
}

export const secretActions: Actions = [
  [2, createSecretOrConfig],
  [1, createInvalid],
  [1, createDuplicate],
  [2, update],
  [1, inspect],
  [2, list],
  [2, remove],
];
