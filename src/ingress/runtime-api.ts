// HAProxy's runtime API, as section 9 of its management guide describes it.
import { connect } from 'node:net';
import { messageOf } from '../base/index.ts';
import { ingressError } from './errors.ts';

/** HAProxy responds within milliseconds. */
const COMMAND_TIMEOUT_MS = 5_000;

/** The state of 100,000 servers is about 15 MB. */
const MAX_RESPONSE_CHARACTERS = 64 * 1024 * 1024;

/**
 * Sends one command to a socket of HAProxy, and returns its response without the surrounding white space. HAProxy
 * reports errors as text, so the caller must check the response.
 *
 * @param payload Lines that follow the command. None of them may be empty, because that would end the payload.
 * @throws {RucheError} `haproxy-failed` if HAProxy does not respond.
 */
export function sendCommand(socketPath: string, command: string, payload?: string): Promise<string> {
  return new Promise((resolve, reject) => {
    let response = '';
    const socket = connect(socketPath).setEncoding('utf8');
    const fail = (reason: string) => {
      reject(ingressError('haproxy-failed', { action: 'respond', reason }));
      socket.destroy();
    };
    const timer = setTimeout(() => fail('the command timed out'), COMMAND_TIMEOUT_MS);
    socket.on('data', (chunk: string) => {
      response += chunk;
      if (response.length > MAX_RESPONSE_CHARACTERS) fail('the response is too long');
    });
    socket.on('error', (error) => fail(messageOf(error)));
    socket.on('close', () => {
      clearTimeout(timer);
      // Even an empty response ends with a line break.
      if (response.endsWith('\n')) resolve(response.trim());
      else fail('it closed the connection');
    });
    socket.end(payload === undefined ? `${command}\n` : `${command} <<\n${payload}\n\n`);
  });
}

/** The processes that the master's command `show proc` lists. */
export interface Processes {
  readonly reloads: number;
  readonly worker: number | undefined;
  readonly oldWorkers: readonly number[];
}

export function parseProcesses(response: string): Processes {
  const [current = '', old = ''] = response.split('# old workers');
  const workersIn = (text: string) => [...text.matchAll(/^(\d+)\s+worker\s/gm)].map(([, pid]) => Number(pid));
  return {
    reloads: Number(/^\d+\s+master\s+(\d+)/m.exec(current)?.[1]),
    worker: workersIn(current)[0],
    oldWorkers: workersIn(old),
  };
}

/** Returns one field of the response to `show info`, or an empty string. */
export function infoField(response: string, name: 'Pid' | 'CurrConns' | 'description'): string {
  return new RegExp(`^${name}: (.*)$`, 'm').exec(response)?.[1] ?? '';
}

/** The position of `srv_port` in the response to `show servers state`. */
const PORT_COLUMN = 18;

/** Parses the response to `show servers state`. */
export function parseServerStates(response: string): ReadonlyArray<{
  readonly backend: string;
  readonly server: string;
  readonly port: number;
  readonly isEnabled: boolean;
}> {
  // The first two lines are the version of the format and the column names.
  return response
    .split('\n')
    .slice(2)
    .map((line) => {
      const columns = line.split(' ');
      const [, backend = '', , server = '', , , administrativeState] = columns;
      return { backend, server, port: Number(columns[PORT_COLUMN]), isEnabled: administrativeState === '0' };
    });
}

/** Returns the servers that have requests in progress or tunnels, from the response to `show stat`. */
export function parseBusyServers(response: string): readonly string[] {
  return response.split('\n').flatMap((line) => {
    const [, server = '', , , currentSessions] = line.split(',');
    return Number(currentSessions) > 0 ? server : [];
  });
}

/** Marks the responses that may never end. The priority is the only property of a stream that a rule can set and `show sess` prints. */
export const MARK_STREAMS =
  'http-response set-nice 1 if { res.fhdr(content-type) -i -m beg text/event-stream application/grpc }';

export interface RequestInProgress {
  /** As `BACKEND/SERVER`. */
  readonly server: string;
  readonly isStream: boolean;
}

/** Parses the response to `show sess all`. */
export function parseRequests(response: string): readonly RequestInProgress[] {
  return response.split(/^0x/m).flatMap((stream) => {
    const backend = /^ +backend=(\S+)/m.exec(stream)?.[1];
    const server = /^ +server=(\S+)/m.exec(stream)?.[1];
    // Only the status identifies a WebSocket. HAProxy also tunnels a response that has neither a length nor chunks.
    const isUpgraded = /^ +txn=.* status=101 /m.test(stream);
    const isStream = /^ +task=\S+ \(state=\S+ nice=1 /m.test(stream);
    return server === undefined || isUpgraded ? [] : { server: `${backend}/${server}`, isStream };
  });
}
