// notes keeps the notes of its visitors in a file, and shows on which node it runs.
import { appendFileSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

const { NODE = 'an unknown node' } = process.env;
const FILE = '/data/notes';
const MAX_REQUEST_BYTES = 2_000;

const PAGE = `<!doctype html>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Notes</title>
<style>
  :root { color-scheme: light dark; font: 18px/1.5 system-ui, sans-serif; }
  body { max-width: 38rem; margin: 3rem auto; padding: 0 1rem; }
  form { display: flex; gap: 0.5rem; }
  input { flex: 1; }
  input, button { font: inherit; padding: 0.4rem 0.8rem; }
  #state { font-weight: bold; }
</style>
<h1>Notes that survive their server</h1>
<ol>
  <li>Save a note, and give Ruche five seconds to copy it to the standby.
  <li>On the dashboard's cluster map, click <b>Kill</b> on the node that is named below.
  <li>Keep this page open. After about 35 seconds, it is back on another node, with your note.
</ol>
<p id="state" role="status"></p>
<form method="post" action="/">
  <input name="note" aria-label="Note" maxlength="100" required autofocus>
  <button>Save</button>
</form>
<ul id="notes"></ul>
<script type="module">
  const state = document.getElementById('state');
  const toItem = (note) => Object.assign(document.createElement('li'), { textContent: note });
  let respondedAt = Date.now();
  for (;;) {
    try {
      const response = await fetch('/notes', { signal: AbortSignal.timeout(1000) });
      const { node, notes } = await response.json();
      respondedAt = Date.now();
      state.textContent = 'The notes are in a file on ' + node + '.';
      document.getElementById('notes').replaceChildren(...notes.map(toItem));
    } catch {
      state.textContent = 'The server has been down for ' + Math.round((Date.now() - respondedAt) / 1000) + ' s.';
      document.getElementById('notes').replaceChildren();
    }
    await new Promise((resolve) => setTimeout(resolve, 1000));
  }
</script>
`;

function readNotes() {
  const lines = readFileSync(FILE, 'utf8').split('\n');
  return lines.filter((line) => line !== '');
}

async function saveNote(request, response) {
  if (!(Number(request.headers['content-length']) <= MAX_REQUEST_BYTES)) return response.writeHead(413).end();
  const note = new URLSearchParams(await text(request)).get('note') ?? '';
  appendFileSync(FILE, `${note.replaceAll('\n', ' ')}\n`, { flush: true });
  response.writeHead(303, { location: '/' }).end();
}

// This creates the file if the volume is new.
appendFileSync(FILE, '');

createServer((request, response) => {
  if (request.method === 'POST') return saveNote(request, response).catch((error) => response.destroy(error));
  // An open connection to a dead node would keep the page from noticing its successor.
  response.setHeader('connection', 'close');
  if (request.url === '/notes') return response.end(JSON.stringify({ node: NODE, notes: readNotes() }));
  response.writeHead(200, { 'content-type': 'text/html' }).end(PAGE);
}).listen(8080);

process.on('SIGTERM', () => process.exit());
