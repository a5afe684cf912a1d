/** The RPC with which the leader has a name server of the ingress respond to a DNS-01 challenge. */
import * as Type from 'typebox';
import type { DnsChallenge } from '../../../model/index.ts';
import { matching, type NodeMethod } from '../../../rpc/index.ts';
import { nodeRoute } from '../../http/node-route.ts';
import type { Route } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';

export const dnsChallengeMethod: NodeMethod<DnsChallenge, true> = {
  endpoint: 'POST /ruche/v1/dns-challenge',
  decode: matching(Type.Literal(true)),
};

export function dnsChallengeRoutes({ nameServer }: ApiPorts): readonly Route[] {
  if (nameServer === undefined) return [];
  const publish = async (challenge: DnsChallenge) => {
    await nameServer.publishChallengeLocally(challenge);
    return true as const;
  };
  return [nodeRoute(dnsChallengeMethod, publish)];
}
