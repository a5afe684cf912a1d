import { expect, test } from 'vitest';
import { DAMAGE, type Page, SECOND_WRITER } from './cluster.ts';
import { type Command, NO_MEMORY, type Observation, type Turn, withObservation, withTurn } from './record.ts';
import { findViolation, RULES } from './rules.ts';

const page: Page = { project: 'shop', version: '2', mode: 'file0', key: 1, entries: [-2, 1, 2], files: undefined };
const calm: Observation = {
  page,
  isGuarded: true,
  isPortOpen: false,
  isProtected: true,
  hasStandby: false,
  configuration: '',
};
const memory = { ...withObservation(NO_MEMORY, calm), replacedKeys: new Set([0]) };
const serving = (change: Partial<Page>) => ({ page: { ...page, ...change } });

function ruleOf(command: Partial<Command>, after: Partial<Observation> = {}, rest: Partial<Turn> = {}) {
  const typed = { line: 'ruche', directory: '/', user: 'admin', variables: {}, status: 0, output: '' } as const;
  const commands = [{ ...typed, ...command }];
  const turn = {
    before: calm,
    commands,
    visits: [],
    hasOverlap: false,
    hasOutage: false,
    ...rest,
    after: { ...calm, ...after },
  };
  return findViolation(turn, withTurn(memory, turn))?.rule;
}

const violations: Record<keyof typeof RULES, Array<Parameters<typeof ruleOf>>> = {
  'nothing-is-given-up-by-omission': [
    [{}, { isGuarded: false }],
    [{}, {}, { visits: [{ row: undefined, owner: page, anonymous: page }] }],
    [{}, { isPortOpen: true }],
    [{ givesUp: ['guard'] }, { isProtected: false }],
    [{}, serving({ key: 0 })],
    [{}, serving({ mode: 'default' })],
    [{}, serving({ version: '1' })],
    [{ removes: 'services' }, serving({ project: 'other' })],
  ],
  'removed-things-can-be-restored': [[{ discards: true, restores: new Set([1, 3]) }]],
  'tasks-start-on-their-own-data': [
    [{}, serving({ entries: [-2, 1] })],
    [{ status: 1, discards: true }, serving({ entries: [] })],
    [{}, {}, { visits: [{ row: 3, owner: page, anonymous: 'denied' }] }],
    [{}, serving({ entries: [-2, 1, 2, SECOND_WRITER] })],
  ],
  'unknown-is-not-safe': [[{ isRehearsed: true, jobs: 'some' }, serving({ entries: [-2, 1, 2, DAMAGE] })]],
  'requests-wait-for-planned-stops': [[{}, {}, { visits: [{ row: 3, owner: 'failed', anonymous: 'denied' }] }]],
  'jobs-run-once-per-release': [
    [{ jobs: 'all' }, serving({ version: '3' })],
    [{}, serving({ entries: [-2, 1, 2, -2] })],
  ],
  'success-is-true': [[{ wants: { version: '3' } }], [{ wants: { key: 2 } }], [{ serves: true }, { page: undefined }]],
  'good-releases-succeed': [[{ status: 1, output: '[0:01] failed', wants: { version: '3' } }]],
  'nothing-else-changes': [
    [{}, serving({ mode: 'file1' })],
    [{}, { page: undefined }],
  ],
  'refusals-change-nothing': [[{ status: 1 }, { configuration: 'changed' }]],
  'dry-runs-are-accurate': [
    [{ dryRun: { status: 0, output: '', hasChangedStack: true } }],
    [{ status: 1, dryRun: { status: 0, output: '', hasChangedStack: false } }],
    [{ dryRun: { status: 0, output: '- remove shop_db', hasChangedStack: false } }],
  ],
  'remedies-are-accepted': [[{ status: 1, isRemedy: true }]],
  'secrets-stay-hidden': [[{ output: 'PASSWORD=hush-password' }]],
  'commands-end-cleanly': [[{ status: 'hangs' }], [{ output: 'the node undefined is down' }]],
};

test.for(Object.keys(RULES) as Array<keyof typeof RULES>)('%s notices its violations', (rule) => {
  for (const turn of violations[rule]) expect(ruleOf(...turn), JSON.stringify(turn)).toBe(rule);
});

test('what the user has asked for is no violation', () => {
  expect(ruleOf({})).toBeUndefined();
  expect(ruleOf({ givesUp: ['guard'] }, { isGuarded: false })).toBeUndefined();
  expect(ruleOf({ discards: true }, serving({ entries: [] }))).toBeUndefined();
  expect(ruleOf({ stops: true }, { page: undefined })).toBeUndefined();
  expect(
    ruleOf({ wants: { version: '3' }, jobs: 'all' }, serving({ version: '3', entries: [-2, 1, 2, -3] })),
  ).toBeUndefined();
});
