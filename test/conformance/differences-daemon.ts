import type { Difference } from './difference.ts';

/** Asks for a name of two or three letters that nothing has. `recorded.test.ts`, whose ids come from a seed, allows no other answer. */
function unlessAnIdBeginsSo(group: string, ...calls: string[]): Difference {
  return {
    group,
    calls,
    ours: ['status: expected 404 got 200', /^message: expected "\w+ \w{2,3} not found" got undefined$/],
    reason: 'a random id may begin with these letters, and is then found by them, as in Swarm',
    mayAgree: true,
  };
}

/** Differences that only a daemon on a real machine with a real engine shows, on either engine. */
export const daemonDifferences: readonly Difference[] = [
  unlessAnIdBeginsSo('nodes', 'node inspect by spec name'),
  unlessAnIdBeginsSo('secrets', 'secret inspect with driver'),
  unlessAnIdBeginsSo(
    'networks',
    'network inspect name prefix',
    'network inspect gateway outside',
    'network inspect ipam driver unknown',
  ),
  unlessAnIdBeginsSo('service-create', 'service inspect: name prefix'),
  {
    group: 'init',
    calls: ['swarm init: AdvertiseAddr missing'],
    ours: ['status: expected 400 got 200', /^message: expected .*could not .*choose an IP address.* got undefined$/],
    reason: 'the recording was made with several addresses; with one, it is taken, as Docker does',
    mayAgree: true,
  },
  {
    group: 'tasks',
    calls: ['tasks list: image missing'],
    ours: [/^\S+: expected "No such image: (\S+)" got "No such image: \1 \(pull: .+\)"$/],
    reason: 'better: the error of a task says why its image could not be pulled',
  },
  {
    group: 'leave',
    calls: ['network inspect: new ingress'],
    ours: ['.Peers: extra "<any>"'],
    reason: 'a node gets its part in a new ingress network within milliseconds: the question may come before or after',
    mayAgree: true,
  },
];
