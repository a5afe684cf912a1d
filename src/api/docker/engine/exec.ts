import type { ExecCreate, ExecId, LocalEngine } from '../../../engine/index.ts';
import { execCreateSchema } from '../../../model/index.ts';
import type { EngineHandlers } from '../../engine-routes.ts';
import { apiError } from '../../errors.ts';
import { MAX_SPEC_BYTES, readDocument, readObject } from '../../http/body.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type ApiResponse, empty, json } from '../../http/response.ts';
import { terminalSize } from './containers.ts';
import { parseDetachKeys } from './detach-keys.ts';
import { hijack, processOutput } from './hijack.ts';

export function execHandlers(engine: LocalEngine): EngineHandlers {
  return {
    'POST /containers/{id}/exec': async (exchange) => {
      const create = await readExecCreate(exchange);
      const container = engine.findContainer(exchange.param('id'));
      return json({ Id: await engine.createExec(container, create, exchange.signal) }, 201);
    },
    'GET /exec/{id}/json': async (exchange) => {
      const exec = engine.inspectExec(execIdParam(exchange));
      if (exec === undefined) throw apiError('api-no-such-exec', { id: exchange.param('id') });
      return json(exec);
    },
    'POST /exec/{id}/resize': async (exchange) => {
      const { rows, columns } = terminalSize(exchange.query);
      await engine.resizeExec(execIdParam(exchange), rows, columns);
      return empty();
    },
    'POST /exec/{id}/start': (exchange) => start(engine, exchange),
  };
}

const execIdParam = (exchange: Exchange): ExecId => exchange.param('id') as ExecId;

/** Starts an exec without an upgrade. It either runs detached, or has no input and streams its output. */
async function start(engine: LocalEngine, exchange: Exchange): Promise<ApiResponse> {
  const options = readExecStart(readObject(await exchange.readBody(MAX_SPEC_BYTES)));
  const id = execIdParam(exchange);
  if (options.detach) {
    await engine.startExecDetached(id, exchange.signal);
    return empty();
  }
  const stream = await engine.startExec(id, exchange.signal);
  stream.endInput();
  return {
    kind: 'stream',
    status: 200,
    contentType: 'application/vnd.docker.raw-stream',
    chunks: processOutput(stream, options.tty),
  };
}

/** Starts the process on an upgraded connection, as the docker CLI does. */
export async function startExecUpgraded(engine: LocalEngine, exchange: Exchange, body: Buffer): Promise<ApiResponse> {
  const { detach, size, tty } = readExecStart(readObject(body));
  if (detach) return start(engine, exchange);
  const id = execIdParam(exchange);
  const { DetachKeys = '', OpenStdin = false } = engine.inspectExec(id) ?? {};
  const stream = await engine.startExec(id, exchange.signal);
  try {
    if (size !== undefined) await stream.resize(size.rows, size.columns);
  } catch {
    // The process has already exited and its terminal is closed. The client must still receive its output.
  }
  const options = { isRaw: tty, detachKeys: parseDetachKeys(DetachKeys), keepsInputOpen: tty && OpenStdin };
  return hijack(stream, options, exchange.apiMinor);
}

function readExecStart(body: Record<string, unknown>): {
  readonly detach: boolean;
  readonly tty: boolean;
  readonly size?: { readonly rows: number; readonly columns: number };
} {
  const options = { detach: body.Detach === true, tty: body.Tty === true };
  const size = body.ConsoleSize;
  if (!Array.isArray(size) || typeof size[0] !== 'number' || typeof size[1] !== 'number') return options;
  return { ...options, size: { rows: size[0], columns: size[1] } };
}

async function readExecCreate(exchange: Exchange): Promise<ExecCreate> {
  const {
    Cmd = [],
    ConsoleSize: size = [],
    DetachKeys: keys = '',
    ...create
  } = await readDocument(exchange, execCreateSchema, MAX_SPEC_BYTES);
  if (Cmd.length === 0) throw apiError('exec-without-command');
  if (parseDetachKeys(keys) === undefined) throw apiError('exec-detach-keys-invalid', { keys });
  const [height = 0, width = 0] = size.map(Number);
  return {
    ...create,
    Cmd,
    ...(keys !== '' && { DetachKeys: keys }),
    ...(height > 0 && width > 0 && { ConsoleSize: [height, width] }),
  };
}
