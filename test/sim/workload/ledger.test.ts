import { describe, expect, test } from 'vitest';
import { Store } from '../../../src/store/index.ts';
import { cluster } from '../../support/store/fixtures.ts';
import { ABSENT, Ledger } from './ledger.ts';
import { REQUEST_LABEL } from './service-spec.ts';

const KEY = 'service web';

/** What the ledger finds wrong with a store in which there is no service. */
const differences = (ledger: Ledger) => ledger.differences(new Store());

test('what was acknowledged must be there', () => {
  const ledger = new Ledger();
  ledger.begin(KEY, '1');
  expect(differences(ledger)).toEqual([]);
  ledger.acknowledge(KEY, '1', 1);
  expect(differences(ledger)).toEqual(['service web is at request absent, clients were told 1']);
});

test('a refused removal says nothing of another one whose outcome nobody knows', () => {
  const ledger = new Ledger();
  ledger.begin(KEY, '1');
  ledger.acknowledge(KEY, '1', 1);
  ledger.begin(KEY, ABSENT);
  ledger.begin(KEY, ABSENT);
  ledger.refuse(KEY, ABSENT, '1');
  expect(differences(ledger)).toEqual([]);
  ledger.refuse(KEY, ABSENT, '1');
  expect(differences(ledger)).toEqual(['service web is at request absent, clients were told 1']);
});

test('an answer may come when the roll-out that it is about has failed, and been put back', () => {
  const ledger = new Ledger();
  ledger.begin(KEY, '1');
  ledger.rolledBack(KEY, ABSENT);
  ledger.acknowledge(KEY, '1', 1);
  expect(differences(ledger)).toEqual([]);
  ledger.begin(KEY, '2');
  ledger.acknowledge(KEY, '2', 1);
  expect(differences(ledger)).toEqual(['service web is at request absent, clients were told 2']);
});

describe('reads and writes can have happened one after the other', () => {
  const showing = (request: string) =>
    cluster({ services: [{ name: 'web', spec: { Labels: { [REQUEST_LABEL]: request } } }] });

  /** Of a service that was made by request 1 and changed by 2, when a read still shows 1. */
  function oldRead({ isRolledBack }: { readonly isRolledBack: boolean }): readonly string[] {
    const ledger = new Ledger();
    ledger.begin(KEY, '1');
    ledger.acknowledge(KEY, '1', 1);
    ledger.begin(KEY, '2', '1');
    ledger.read('manager1')(showing('2'));
    if (isRolledBack) ledger.rolledBack(KEY, '1');
    ledger.read('manager2')(showing('1'));
    return ledger.contradictions();
  }

  test('not when one shows what was before that which another one showed', () => {
    expect(oldRead({ isRolledBack: false })).toEqual([
      'service web: a read on manager2 saw 1, after others were told of 2',
    ]);
  });

  test('but when a roll-out that failed put it back', () => {
    expect(oldRead({ isRolledBack: true })).toEqual([]);
  });
});
