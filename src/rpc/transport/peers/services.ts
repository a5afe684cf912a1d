import { RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Caller, From } from '../../protocol/method.ts';
import type { Lane } from '../framing/hello.ts';
import type { Service } from '../streams/server.ts';
import type { Judge, Remote } from './network.ts';

export interface Admitted {
  readonly service: Service;
  readonly from: From;
}

/** What this node answers, and to whom. */
export class Services {
  readonly #judge: Judge;
  readonly #services = new Map<string, Service>();

  constructor(judge: Judge) {
    this.#judge = judge;
  }

  add(service: Service): void {
    this.#services.set(service.method.name, service);
  }

  /** Throws why the other side may not call this. It is judged now: a node may have lost its role since it connected. */
  admit(name: string, lane: Lane, remote: Remote): Admitted {
    const service = this.#services.get(name);
    if (service === undefined) throw rpcError('method-unknown', { method: JSON.stringify(name.slice(0, 64)) });
    const { method } = service;
    const caller = this.judge(remote, !method.callers.includes('expired'));
    if (caller instanceof RucheError) throw caller;
    if (!method.callers.includes(caller))
      throw rpcError('method-forbidden', { method: name, caller, callers: method.callers.join(', ') });
    if (method.lane !== lane) throw rpcError('method-lane', { method: name, lane: method.lane });
    const { certificate, address } = remote;
    return { service, from: { caller, nodeId: certificate?.nodeId, certificate, address } };
  }

  /** It shows a certificate of the cluster, and is less than that says. */
  isInDoubt(remote: Remote): boolean {
    const { certificate } = remote;
    if (certificate?.isSigned !== true) return false;
    const found = this.judge(remote);
    if (found === 'worker') return certificate.role === 'manager';
    return found !== 'manager' && found !== 'expired';
  }

  /** What the other side is now; or why it is nobody. */
  judge({ certificate, problem }: Remote, mustHaveBegun = false): Caller | RucheError {
    if (problem !== undefined) return problem;
    return certificate === undefined ? 'stranger' : this.#judge(certificate, mustHaveBegun);
  }
}
