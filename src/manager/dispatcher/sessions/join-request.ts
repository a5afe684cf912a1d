import { messageOf } from '../../../base/index.ts';
import type { AgentMessage, ManagerConnection } from '../../../rpc/index.ts';
import type { DispatcherOptions, Peer } from '../options.ts';
import { refuse } from './handshake.ts';

/** One question of a machine that is no node, and its answer; whoever joined opens its session on a connection of its own. */
export function answerStranger(
  { admission, log }: Pick<DispatcherOptions, 'admission' | 'log'>,
  connection: ManagerConnection,
  { address }: Peer,
  message: AgentMessage,
): void {
  if (message.kind === 'askTrust') connection.send(admission.trust());
  else if (message.kind === 'join')
    admission
      .join(message, address)
      .then((answer) => {
        connection.send(answer);
        connection.close('the question is answered');
      })
      .catch((error: unknown) => {
        log.error({ address, error: messageOf(error) }, 'join not answered');
        connection.close('the manager failed to answer: its log says why');
      });
  else refuse(connection, 'session invalid');
}
