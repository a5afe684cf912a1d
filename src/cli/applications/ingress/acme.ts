// The options of `ruche ingress enable` that contain credentials. They are not labels, because viewers can read those.

import { parseEnv } from 'node:util';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { v1 } from '../../../contract/index.ts';
import { readTextOrStdin } from '../../shared/input-files.ts';
import { applicationCliError } from '../errors.ts';

export interface AcmeFlags {
  readonly dnsProvider?: string | false;
  readonly dnsCredentials?: string;
  readonly dnsResolvers?: string;
  readonly acmeEabId?: string | false;
  readonly acmeEabKeyFile?: string;
}

/** Stores the DNS provider and the external account binding, if the flags change them. The manager checks the provider first. */
export async function updateAcmeAccount(daemon: DaemonAddress, flags: AcmeFlags): Promise<void> {
  const body = { ...(await readDnsProvider(flags)), ...(await readExternalAccount(flags)) };
  if (Object.keys(body).length > 0) await fetchApi(daemon, v1('POST /ingress/acme', { body }));
}

const incomplete = (option: string, missing: string) =>
  applicationCliError('ingress-option-incomplete', { option, missing });

async function readDnsProvider({ dnsProvider, dnsCredentials, dnsResolvers }: AcmeFlags) {
  if (typeof dnsProvider !== 'string') {
    if (dnsCredentials !== undefined) throw incomplete('--dns-credentials', '--dns-provider');
    if (dnsResolvers !== undefined) throw incomplete('--dns-resolvers', '--dns-provider');
    return dnsProvider === false ? { DNSProvider: null } : {};
  }
  const variables = dnsCredentials === undefined ? {} : parseEnv(await readTextOrStdin(dnsCredentials));
  const Credentials = Object.fromEntries(Object.entries(variables).map(([name, value = '']) => [name, value]));
  return { DNSProvider: { Name: dnsProvider, Credentials, Resolvers: dnsResolvers?.split(',') ?? [] } };
}

async function readExternalAccount({ acmeEabId, acmeEabKeyFile }: AcmeFlags) {
  if (typeof acmeEabId !== 'string') {
    if (acmeEabKeyFile !== undefined) throw incomplete('--acme-eab-key-file', '--acme-eab-id');
    return acmeEabId === false ? { ExternalAccount: null } : {};
  }
  if (acmeEabKeyFile === undefined) throw incomplete('--acme-eab-id', '--acme-eab-key-file');
  return { ExternalAccount: { KeyID: acmeEabId, HMACKey: (await readTextOrStdin(acmeEabKeyFile)).trim() } };
}
