import type { Instant } from '../../../base/index.ts';
import {
  ACME_ACCOUNT_ID,
  type AcmeAccount,
  certificateFailureId,
  type DnsProvider,
  type ExternalAccount,
} from '../../../model/index.ts';
import type { Change, Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { acmeWildcards, challengeZone } from './certificate-sources.ts';
import { asRead } from './certificate-writes.ts';

/** This keeps the transaction small. Any further orders are repeated when their backoff ends. */
const MAX_RETRIED_ORDERS = 100;

export interface AccountKey {
  readonly privateKey: string;
  readonly thumbprint: string;
}

/** An absent field keeps its setting, and `null` removes it. */
interface AccountSettings {
  readonly DNSProvider?: DnsProvider | null;
  readonly ExternalAccount?: ExternalAccount | null;
}

/**
 * Returns the transaction that creates or changes the ACME account. Failed orders are repeated immediately, because the new
 * settings may fix them.
 *
 * @param key It is used only if the account does not exist yet.
 * @throws {RucheError} `wildcard-needs-dns` if a route would lose its trusted certificate together with the provider.
 */
export function acmeAccountUpdate(view: View, key: AccountKey, settings: AccountSettings, now: Instant): Transaction {
  if (settings.DNSProvider === null) checkDnsProviderUnused(view);
  const account: AcmeAccount = view.get('acmeAccount', ACME_ACCOUNT_ID) ?? {
    ID: ACME_ACCOUNT_ID,
    ...initialMeta(view, now),
    Spec: { Thumbprint: key.thumbprint },
    Internal: { Revision: 0, Key: key.privateKey },
  };
  const { DNSProvider, ExternalAccount, ...others } = { ...account.Internal, ...settings };
  const Internal = { ...others, ...(DNSProvider && { DNSProvider }), ...(ExternalAccount && { ExternalAccount }) };
  const failures = [...view.list('certificateFailure')]
    .filter(({ ID, Spec }) => ID === certificateFailureId(Spec.Host, 'acme'))
    .slice(0, MAX_RETRIED_ORDERS);
  return {
    preconditions: [
      asRead(view, 'acmeAccount', ACME_ACCOUNT_ID),
      ...failures.map(({ ID }) => asRead(view, 'certificateFailure', ID)),
    ],
    changes: [
      { kind: 'put', table: 'acmeAccount', object: { ...account, Internal }, newVersion: true },
      ...failures.map(({ ID }): Change => ({ kind: 'remove', table: 'certificateFailure', id: ID })),
    ],
  };
}

function checkDnsProviderUnused(view: View): void {
  for (const host of acmeWildcards(view))
    if (challengeZone(view, host) === undefined) throw controlError('wildcard-needs-dns', { host });
}
