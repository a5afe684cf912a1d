import type { Instant } from '../../../src/base/index.ts';
import type { BootstrapInput } from '../../../src/manager/bootstrap.ts';
import type { ClusterId, SwarmInitRequest } from '../../../src/model/index.ts';
import type { Outcome, Store, Transaction } from '../../../src/store/index.ts';
import { walError } from '../../../src/wal/index.ts';
import { testNodeId } from '../replication/fixtures.ts';

/** Returns the minimal input for bootstrapping a single-node swarm. */
export const bootstrapInput = (request: SwarmInitRequest = {}): BootstrapInput => ({
  request,
  clusterId: 'cluster' as ClusterId,
  nodeId: testNodeId,
  authority: {
    rootCertificate: '',
    rootKey: '',
    workerJoinToken: '',
    managerJoinToken: '',
    tlsInfo: { TrustRoot: '', CertIssuerSubject: '', CertIssuerPublicKey: '' },
  },
  managerAddress: '192.0.2.1:2377',
  nodeAddress: '192.0.2.1',
});

/**
 * A proposer without a Raft log. Each call becomes one entry. Depending on `mode`, the entry is applied immediately,
 * applied when `release` is called, or rejected.
 */
export class DirectProposer {
  mode: 'normal' | 'blocked' | 'rejected' = 'normal';
  /** The number of transactions in each entry, in order. */
  readonly entries: number[] = [];
  readonly #store: Store;
  readonly #storeNow: () => Instant;
  #blocked: (() => void)[] = [];

  constructor(store: Store, storeNow: () => Instant = () => store.storeTime) {
    this.#store = store;
    this.#storeNow = storeNow;
  }

  async submit(transaction: Transaction): Promise<Outcome> {
    const [result] = await this.submitAll([transaction]);
    if (result?.status === 'fulfilled') return result.value;
    throw result?.reason;
  }

  async submitAll(transactions: readonly Transaction[]): Promise<PromiseSettledResult<Outcome>[]> {
    if (this.mode === 'rejected')
      return transactions.map(() => ({ status: 'rejected', reason: walError('log-disk-full') }));
    if (this.mode === 'blocked') await new Promise<void>((resolve) => this.#blocked.push(resolve));
    const store = this.#store;
    if (transactions.length > 0) this.entries.push(transactions.length);
    const { outcomes } = store.apply(store.index + 1, {
      version: 1,
      epoch: 1,
      storeTime: this.#storeNow(),
      transactions,
    });
    return outcomes.map((value) => ({ status: 'fulfilled', value }));
  }

  release(): void {
    for (const resolve of this.#blocked.splice(0)) resolve();
  }
}
