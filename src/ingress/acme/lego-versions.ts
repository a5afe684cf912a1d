// What differs between versions 4 and 5 of lego.
import type { DnsProvider } from '../../model/index.ts';
import { execOutput, TOOL_ENVIRONMENT } from '../../os/index.ts';

/** lego names an account's files after an email address. The CA never sees it, because the account already exists. */
export const ACCOUNT = 'account@ruche.invalid';

export interface LegoDialect {
  /** Returns the arguments of an order that writes `certificates/issued.crt`. */
  readonly argumentsWith: (options: readonly string[]) => readonly string[];
  /** The account's key, relative to its directory. */
  readonly keyFile: string;
  readonly registrationOf: (accountUrl: string) => object;
}

const version4: LegoDialect = {
  // lego requires --eab if the CA requires a binding, but it reads the binding only to register an account.
  argumentsWith: (options) => [...options, '--eab', '--filename=issued', 'run'],
  keyFile: `keys/${ACCOUNT}.key`,
  registrationOf: (uri) => ({ uri, body: { status: 'valid' } }),
};

const version5: LegoDialect = {
  argumentsWith: (options) => ['run', ...options, '--cert.name=issued'],
  keyFile: `${ACCOUNT}.key`,
  registrationOf: (accountURL) => ({ accountURL, status: 'valid' }),
};

/** Debian's build gives its version as "dev", so this reads the help. */
export async function dialectOf(program: string, signal: AbortSignal): Promise<LegoDialect> {
  const help = await execOutput(program, ['run', '--help'], { env: TOOL_ENVIRONMENT, signal });
  return help.includes('--cert.name') ? version5 : version4;
}

/** Returns why a provider that lego can set up would fail in every order. */
export async function whyProviderIsObsolete(
  program: string,
  { Name, Credentials }: DnsProvider,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (Name !== 'hetzner') return undefined;
  const help = await execOutput(program, ['dnshelp', '-c', Name], { env: TOOL_ENVIRONMENT, signal });
  if (!help.includes('HETZNER_API_TOKEN'))
    return 'this lego knows only a DNS API that Hetzner has shut down, so install version 4.27 or later from https://github.com/go-acme/lego/releases as /usr/local/bin/lego on every manager';
  if (Credentials.HETZNER_API_TOKEN) return undefined;
  return 'HETZNER_API_KEY is for a DNS API that Hetzner has shut down, so set HETZNER_API_TOKEN to a token of Hetzner Cloud';
}
