import { RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Caller, CallerInfo } from '../../protocol/caller.ts';
import type { ChannelKind } from '../framing/hello.ts';
import type { Service } from '../streams/server.ts';
import type { Authorizer, Remote } from './network.ts';

export interface Admitted {
  readonly service: Service;
  readonly from: CallerInfo;
}

/** The registry of this node's RPC handlers, which also authorizes calls to them. */
export class Services {
  readonly #authorize: Authorizer;
  readonly #services = new Map<string, Service>();

  constructor(authorize: Authorizer) {
    this.#authorize = authorize;
  }

  add(service: Service): void {
    this.#services.set(service.method.name, service);
  }

  /**
   * Returns the handler for a call, or throws if the peer may not make it. The role is checked on each call, because it
   * may have changed since the peer connected.
   */
  admit(name: string, channel: ChannelKind, remote: Remote): Admitted {
    const service = this.#services.get(name);
    if (service === undefined) throw rpcError('method-unknown', { method: JSON.stringify(name.slice(0, 64)) });
    const { method } = service;
    const caller = this.authorize(remote, !method.callers.includes('expired'));
    if (caller instanceof RucheError) throw caller;
    if (!method.callers.includes(caller))
      throw rpcError('method-forbidden', { method: name, caller, callers: method.callers.join(', ') });
    if (method.channel !== channel) throw rpcError('method-wrong-channel', { method: name, channel: method.channel });
    const { certificate, address } = remote;
    return { service, from: { caller, nodeId: certificate?.nodeId, certificate, address } };
  }

  /** Whether the peer has a certificate from this cluster that claims more than local state grants. */
  mayBeStale(remote: Remote): boolean {
    const { certificate } = remote;
    if (certificate?.isSigned !== true) return false;
    const role = this.authorize(remote);
    if (role === 'worker') return certificate.role === 'manager';
    return role !== 'manager' && role !== 'expired';
  }

  /** Returns the peer's current role, or the reason why it is rejected. */
  authorize({ certificate, problem }: Remote, rejectNotYetValid = false): Caller | RucheError {
    if (problem !== undefined) return problem;
    return certificate === undefined ? 'anonymous' : this.#authorize(certificate, rejectNotYetValid);
  }
}
