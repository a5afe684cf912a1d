import { describe, expect, test } from 'vitest';
import { Store } from '../../../src/store/index.ts';
import { cluster } from '../../support/store/fixtures.ts';
import { ABSENT, Ledger } from './ledger.ts';
import { REQUEST_LABEL } from './service-spec.ts';

const KEY = 'service web';

/** Compares the ledger with an empty store. */
const differences = (ledger: Ledger) => ledger.differences(new Store());

test('reports an acknowledged write that is missing', () => {
  const ledger = new Ledger();
  ledger.recordRequest(KEY, '1');
  expect(differences(ledger)).toEqual([]);
  ledger.acknowledge(KEY, '1', 1);
  expect(differences(ledger)).toEqual(['service web has the value of request absent, but clients expect 1']);
});

test('a rejected removal does not rule out another removal with an unknown outcome', () => {
  const ledger = new Ledger();
  ledger.recordRequest(KEY, '1');
  ledger.acknowledge(KEY, '1', 1);
  ledger.recordRequest(KEY, ABSENT);
  ledger.recordRequest(KEY, ABSENT);
  ledger.reject(KEY, ABSENT, '1');
  expect(differences(ledger)).toEqual([]);
  ledger.reject(KEY, ABSENT, '1');
  expect(differences(ledger)).toEqual(['service web has the value of request absent, but clients expect 1']);
});

test('accepts a response that arrives after its update was rolled back', () => {
  const ledger = new Ledger();
  ledger.recordRequest(KEY, '1');
  ledger.recordRollback(KEY, ABSENT);
  ledger.acknowledge(KEY, '1', 1);
  expect(differences(ledger)).toEqual([]);
  ledger.recordRequest(KEY, '2');
  ledger.acknowledge(KEY, '2', 1);
  expect(differences(ledger)).toEqual(['service web has the value of request absent, but clients expect 2']);
});

describe('linearizability', () => {
  const viewWith = (request: string) =>
    cluster({ services: [{ name: 'web', spec: { Labels: { [REQUEST_LABEL]: request } } }] });

  /**
   * Returns the violations when request 1 creates a service, request 2 updates it, and a later read still returns 1.
   */
  function staleReadViolations({ isRolledBack }: { readonly isRolledBack: boolean }): readonly string[] {
    const ledger = new Ledger();
    ledger.recordRequest(KEY, '1');
    ledger.acknowledge(KEY, '1', 1);
    ledger.recordRequest(KEY, '2', '1');
    ledger.read('manager1')(viewWith('2'));
    if (isRolledBack) ledger.recordRollback(KEY, '1');
    ledger.read('manager2')(viewWith('1'));
    return ledger.violations();
  }

  test('reports a read that returns an older value than a previous read', () => {
    expect(staleReadViolations({ isRolledBack: false })).toEqual([
      'service web: a read on manager2 returned 1, but earlier responses imply 2',
    ]);
  });

  test('accepts the older value if a rollback restored it', () => {
    expect(staleReadViolations({ isRolledBack: true })).toEqual([]);
  });
});
