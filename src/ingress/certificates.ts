import { hash } from 'node:crypto';
import { type CertificateUpdate, isRouteHost, MAX_CHAIN_CERTIFICATES, needsCertificate } from '../model/index.ts';
import { FALLBACK_HOST, paths } from './configuration.ts';
import { ingressError } from './errors.ts';
import type { Haproxy } from './haproxy.ts';
import type { Routing } from './plan.ts';
import { hostsWithHttp2, PREFER_HTTP2 } from './protocols.ts';
import { createUntrustedCertificate } from './untrusted-certificate.ts';

/** A command and its payload must fit in one buffer of HAProxy, which has 16 kB. */
const MAX_PEM_CHARACTERS = 15_000;

/** The number of certificates that one call of `apply` loads, so that a long list does not delay changes of tasks. */
const MAX_LOADS_PER_PASS = 20;

/** The limit on certificates that no loaded route needs. The cluster keeps those from ACME for weeks after their route was removed. */
const MAX_UNUSED_CERTIFICATES = 300;

const PEM_BLOCK = /-----BEGIN (CERTIFICATE|(?:RSA |EC )?PRIVATE KEY)-----\n(?:[A-Za-z0-9+/=]+\n)+-----END \1-----/g;

const fileOf = (host: string) => `${paths.certificates}/${hash('sha256', host).slice(0, 32)}.pem`;

/** The host name is an SNI filter. It keeps a certificate from being served for the other names that it lists. */
function listEntry(host: string, http2Hosts: ReadonlySet<string>): string {
  return http2Hosts.has(host) ? `${fileOf(host)} [${PREFER_HTTP2}] ${host}` : `${fileOf(host)} ${host}`;
}

function renderList(hosts: readonly string[], http2Hosts: ReadonlySet<string>): string {
  return hosts.map((host) => `${listEntry(host, http2Hosts)}\n`).join('');
}

/** Returns those of some host names whose certificates are not loaded, because they would only slow down every reload. */
export function excessCertificates(hosts: readonly string[], { backends, settings }: Routing): ReadonlySet<string> {
  const used = new Set(backends.flatMap(({ route }) => (needsCertificate(route) ? route.Hosts : [])));
  const unused = hosts.filter((host) => !used.has(host) && host !== settings.DefaultCertificate);
  return new Set(unused.sort().slice(MAX_UNUSED_CERTIFICATES));
}

/**
 * Loads certificates into the running HAProxy, without a reload.
 *
 * A separate process checks each certificate first. A worker that rejects one keeps the error in OpenSSL's queue, attributes
 * it to the next client that it reads from, and closes that client's connection.
 *
 * A certificate is written to its file only after HAProxy has accepted it. A bad certificate therefore
 * cannot make a reload fail. The files also let HAProxy restart while no manager is reachable.
 */
export class CertificateStore {
  readonly #haproxy: Haproxy;
  /** The certificates from the managers, by host name. */
  readonly #desired = new Map<string, string>();
  /** Whether `#desired` is complete. Until then, the certificates of an earlier daemon are kept. */
  #isComplete = false;
  /** The certificates in HAProxy's files, by host name. */
  #loaded: Map<string, string> | undefined;
  /** Set if HAProxy had no files, as after a reboot, until it has been given the certificates of the managers. */
  #isStarting = false;
  readonly #rejected = new Map<string, string>();
  #fallback: string | undefined;
  /** The result of `hostsWithHttp2`. A change always comes with a reload, which applies it to the loaded certificates. */
  #http2Hosts: ReadonlySet<string> = new Set();

  constructor(haproxy: Haproxy) {
    this.#haproxy = haproxy;
  }

  /** Why HAProxy did not accept the newest certificate of a host name. It keeps serving the previous one. */
  get rejected(): ReadonlyMap<string, string> {
    return this.#rejected;
  }

  /** Whether the first certificates of the managers are still missing in HAProxy. */
  async isStarting(): Promise<boolean> {
    this.#loaded ??= await this.#readFiles();
    return this.#isStarting;
  }

  /** Whether the managers have sent all certificates, and the password files before them. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Must be called when HAProxy has everything that the managers had sent. */
  async finishStart(): Promise<void> {
    if (this.#isStarting) await this.#haproxy.remove(paths.starting);
    this.#isStarting = false;
  }

  update({ put, hosts }: CertificateUpdate): void {
    for (const { Host, Pem } of put) {
      if (!isRouteHost(Host)) continue;
      // Any other text could end the payload and start a command.
      const blocks = Pem.replaceAll('\r', '').match(PEM_BLOCK) ?? [];
      this.#desired.set(Host, blocks.join('\n'));
      this.#rejected.delete(Host);
    }
    if (hosts === undefined) return;
    this.#isComplete = true;
    for (const host of new Set(this.#desired.keys()).difference(new Set(hosts))) {
      this.#desired.delete(host);
      this.#rejected.delete(host);
    }
  }

  /** Must be called when HAProxy's directory has been removed. */
  onFilesRemoved(): void {
    this.#loaded = undefined;
  }

  /** Brings HAProxy closer to the desired certificates. Resolves with whether work remains for another call. */
  async apply(routing: Routing): Promise<boolean> {
    const omitted = excessCertificates([...this.#desired.keys()], routing);
    this.#loaded ??= await this.#readFiles();
    const loaded = this.#loaded;
    this.#http2Hosts = hostsWithHttp2(routing);
    const isObsolete = (host: string) => omitted.has(host) || (this.#isComplete && !this.#desired.has(host));
    for (const host of [...loaded.keys()].filter(isObsolete)) await this.#unload(host, loaded);
    const pending = [...this.#desired].filter(
      ([host, pem]) => loaded.get(host) !== pem && !this.#rejected.has(host) && !omitted.has(host),
    );
    const batch = pending.slice(0, MAX_LOADS_PER_PASS);
    // One process usually suffices for the whole batch.
    const areAllValid = batch.length > 1 && (await this.#check(batch.map(([, pem]) => pem))) === undefined;
    for (const [host, pem] of batch) {
      const problem = areAllValid ? undefined : await this.#check([pem]);
      const reason = problem ?? (await this.#load(host, pem, loaded.has(host)));
      if (reason === undefined) {
        await this.#haproxy.write(fileOf(host), `${pem}\n`);
        if (!loaded.has(host)) await this.#writeList([...loaded.keys(), host]);
        loaded.set(host, pem);
      } else if (this.#desired.get(host) === pem) this.#rejected.set(host, reason);
    }
    return pending.length > MAX_LOADS_PER_PASS;
  }

  /**
   * Removes the certificate that the error of a failed load names, and returns whether there was one. An update of HAProxy or OpenSSL
   * can reject a certificate that was accepted before. The next `apply` checks it again, and reports it.
   */
  async removeFailing(error: string): Promise<boolean> {
    this.#loaded ??= await this.#readFiles();
    const host = [...this.#loaded.keys()].find((each) => error.includes(fileOf(each)));
    if (host !== undefined) await this.#removeFile(host, this.#loaded);
    return host !== undefined;
  }

  /** Returns the list of the loaded certificates for a worker that is about to start with these routes. */
  async renderList(routing: Routing): Promise<string> {
    this.#loaded ??= await this.#readFiles();
    return renderList([...this.#loaded.keys()], hostsWithHttp2(routing));
  }

  /** Returns the certificate and the key for clients without a known server name: those of `host`, or else untrusted ones. */
  async defaultPem(host = ''): Promise<string> {
    this.#loaded ??= await this.#readFiles();
    const chosen = this.#loaded.get(host);
    if (chosen !== undefined) return chosen;
    this.#fallback ??= (await createUntrustedCertificate(FALLBACK_HOST)).pem;
    return this.#fallback;
  }

  /** Loads the result of `defaultPem` into the worker if it has changed, as it does with each renewal. */
  async applyDefault(host: string | undefined): Promise<void> {
    const pem = await this.defaultPem(host);
    if (pem === (await this.#haproxy.read(paths.defaultCertificate))) return;
    const reason = await this.#load(FALLBACK_HOST, pem, true, paths.defaultCertificate);
    if (reason !== undefined) throw ingressError('haproxy-failed', { action: 'load the default certificate', reason });
    await this.#haproxy.write(paths.defaultCertificate, pem);
  }

  /** Returns the reason if the worker could not load one of the certificates. */
  async #check(pems: readonly string[]): Promise<string | undefined> {
    if (pems.includes('')) return 'it is not in PEM format';
    if (pems.some((pem) => pem.length > MAX_PEM_CHARACTERS))
      return `its chain and key have more than ${MAX_PEM_CHARACTERS} characters`;
    if (pems.some((pem) => (pem.match(/BEGIN CERTIFICATE/g) ?? []).length > MAX_CHAIN_CERTIFICATES))
      return `its chain has more than ${MAX_CHAIN_CERTIFICATES} certificates`;
    return this.#haproxy.checkCertificates(pems);
  }

  /** Returns the reason if HAProxy rejects the certificate. An interrupted call can be repeated. */
  async #load(host: string, pem: string, isRenewal: boolean, file = fileOf(host)): Promise<string | undefined> {
    if (!isRenewal) {
      await this.#deleteFromWorker(file);
      await this.#haproxy.command(`new ssl cert ${file}`);
    }
    const entry = listEntry(host, this.#http2Hosts);
    const steps = [
      { command: `set ssl cert ${file}`, payload: pem, success: /^Transaction (created|updated)/ },
      { command: `commit ssl cert ${file}`, success: /Success!$/ },
      { command: `add ssl crt-list ${paths.certificateList}`, payload: entry, success: /Success!$/ },
    ];
    for (const { command, payload, success } of isRenewal ? steps.slice(0, 2) : steps) {
      const response = await this.#haproxy.command(command, payload);
      if (success.test(response)) continue;
      // HAProxy allows only one transaction at a time.
      await this.#haproxy.command(`abort ssl cert ${file}`);
      if (!isRenewal) await this.#deleteFromWorker(file);
      return response.replaceAll(file, host);
    }
    return undefined;
  }

  async #unload(host: string, loaded: Map<string, string>): Promise<void> {
    await this.#deleteFromWorker(fileOf(host));
    await this.#removeFile(host, loaded);
  }

  async #removeFile(host: string, loaded: Map<string, string>): Promise<void> {
    await this.#writeList([...loaded.keys()].filter((other) => other !== host));
    await this.#haproxy.remove(fileOf(host));
    loaded.delete(host);
  }

  /** The responses are ignored, because the worker may not have the certificate. */
  async #deleteFromWorker(file: string): Promise<void> {
    await this.#haproxy.command(`del ssl crt-list ${paths.certificateList} ${file}`);
    await this.#haproxy.command(`del ssl cert ${file}`);
  }

  #writeList(hosts: readonly string[]): Promise<void> {
    return this.#haproxy.write(paths.certificateList, renderList(hosts, this.#http2Hosts));
  }

  async #readFiles(): Promise<Map<string, string>> {
    const loaded = new Map<string, string>();
    const list = await this.#haproxy.read(paths.certificateList);
    this.#isStarting = list === undefined || (await this.#haproxy.read(paths.starting)) !== undefined;
    for (const line of (list ?? '').split('\n')) {
      const host = line.split(' ').at(-1);
      if (host) loaded.set(host, ((await this.#haproxy.read(fileOf(host))) ?? '').trimEnd());
    }
    return loaded;
  }
}
