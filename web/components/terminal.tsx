import { FitAddon } from '@xterm/addon-fit';
import { Terminal as Xterm } from '@xterm/xterm';
import { useEffect, useRef, useState } from 'react';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { get, messageOf, post, SESSION_KEY } from '../data/api.ts';
import { sentence, splitCommand } from '../data/format.ts';
import type { Task } from '../data/types.ts';
import { Command } from './basics.tsx';

/** xterm.js has no option for a nonce, which the content security policy requires of the style elements that it creates. */
function openWithNonce(terminal: Xterm, parent: HTMLElement): void {
  const nonce = document.querySelector<HTMLElement>('link[nonce]')?.nonce;
  const create = document.createElement;
  document.createElement = (tag: string) => Object.assign(create.call(document, tag), tag === 'style' ? { nonce } : {});
  try {
    terminal.open(parent);
  } finally {
    document.createElement = create;
  }
}

async function connect(
  terminal: Xterm,
  taskId: string,
  Cmd: string[],
  signal: AbortSignal,
  report: (status: string) => void,
) {
  const { Status } = await get<Task>(`/tasks/${taskId}`, signal);
  // A worker reports this ID, so it must not be able to select another path.
  const container = encodeURIComponent(Status.ContainerStatus?.ContainerID ?? '');
  const { Id } = await post<{ Id: string }>(`/containers/${container}/exec`, {
    Cmd,
    Tty: true,
    AttachStdin: true,
    AttachStdout: true,
    AttachStderr: true,
    Env: ['TERM=xterm-256color'],
  });
  signal.throwIfAborted();
  const protocols = ['ruche', `session-key.${localStorage.getItem(SESSION_KEY)}`];
  const socket = new WebSocket(`${location.origin.replace('http', 'ws')}/exec/${Id}/ws`, protocols);
  socket.binaryType = 'arraybuffer';
  const isOpen = () => socket.readyState === WebSocket.OPEN;
  const send = (text: string) => isOpen() && socket.send(new TextEncoder().encode(text));
  const resize = () =>
    isOpen() &&
    post(`/exec/${Id}/resize?h=${terminal.rows}&w=${terminal.cols}`).catch(
      (error) => isOpen() && report(`Cannot resize the terminal: ${messageOf(error)}`),
    );
  socket.onopen = () => {
    report('Connected');
    terminal.focus();
  };
  socket.addEventListener('message', resize, { once: true });
  socket.onmessage = ({ data }) => terminal.write(new Uint8Array(data));
  terminal.onData(send);
  terminal.onResize(resize);
  signal.addEventListener('abort', () => {
    // A process outlives its connection, as with `docker exec`. Ctrl-U discards unfinished input, and Ctrl-D ends a shell.
    send('\u0015\u0004');
    socket.close();
  });
  await new Promise((resolve) => socket.addEventListener('close', resolve));
  const { Running, ExitCode } = await get<{ Running: boolean; ExitCode: number | null }>(`/exec/${Id}/json`, signal);
  const hint = ExitCode === 126 || ExitCode === 127 ? ' The image may not contain this program.' : '';
  report(
    Running || ExitCode === null ? 'The connection was closed.' : `The process exited with code ${ExitCode}.${hint}`,
  );
}

export default function Terminal({ taskId, name }: { taskId: string; name: string }) {
  const box = useRef<HTMLDivElement>(null);
  const [text, setText] = useState('sh');
  const [command, setCommand] = useState([text]);
  const [status, setStatus] = useState('');
  useEffect(() => {
    if (box.current === null) return;
    const stop = new AbortController();
    const report = (message: string) => stop.signal.aborted || setStatus(sentence(message));
    const terminal = new Xterm({
      fontSize: 13,
      fontFamily: getComputedStyle(box.current).fontFamily,
      theme: { background: '#0b0d11', cursor: '#fbbf24' },
    });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    openWithNonce(terminal, box.current);
    const observer = new ResizeObserver(() => fit.fit());
    observer.observe(box.current);
    report('Connecting…');
    connect(terminal, taskId, command, stop.signal, report).catch((error) => report(messageOf(error)));
    return () => {
      stop.abort();
      observer.disconnect();
      terminal.dispose();
    };
  }, [taskId, command]);
  return (
    <>
      <form
        className="row"
        onSubmit={(event) => {
          event.preventDefault();
          const words = splitCommand(text);
          if (words === undefined) setStatus('A quote is not closed.');
          else setCommand(words);
        }}
      >
        <input aria-label="Program" required value={text} onChange={(event) => setText(event.target.value)} />
        <button type="submit">New session</button>
        <span role="status" className="muted">
          {status}
        </span>
      </form>
      <div className="console">
        <div ref={box} style={{ height: '100%' }} />
      </div>
      <Command text={commandLine(COMMAND.exec, name, ...command)} />
    </>
  );
}
