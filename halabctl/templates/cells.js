/* A JupyterLab extension: it saves the student's work, highlights shell syntax in shell cells, scrolls to a failed cell,
   reloads the first page when it changes, opens a terminal for the live picture, ends a question that a reload has
   lost, and says how to go on when the server does not answer.

   It has the form that webpack's module federation would give it (https://webpack.js.org/concepts/module-federation/),
   so nobody has to build it. `halabctl.jupyter.jupyterlab` installs it. */
"use strict";

/* JupyterLab breaks long lines of output inside their words, lets a sidebar squeeze the live picture, and lets the
   toolbar of a narrow notebook spill over its text. */
document.head.append(Object.assign(document.createElement("style"), {
  textContent: `.jp-OutputArea .jp-RenderedText pre { word-break: normal; overflow-wrap: anywhere }
    [id="server-proxy:cluster"] { min-width: 230px }
    @media (max-width: 1100px) { .jp-NotebookPanel > .jp-NotebookPanel-toolbar { overflow: hidden } }` }));

const SHELL = /^%%(host|nodes?|console)\b/;
let shared; // JupyterLab's own modules: name -> version -> how to get it

async function jupyterlab(name) {
  const [found] = Object.values(shared[name]);
  return (await found.get())();
}

/* The notebook sets the kernel's language on all its cells, and may do so again later. So watch each cell. */
function colour(notebook, cell) {
  const choose = () => {
    const [first] = cell.sharedModel.getSource().split("\n", 1);
    cell.mimeType = !SHELL.test(first) ? notebook.codeMimetype : first.includes(" --file") ? "text/plain" : "text/x-sh";
  };
  cell.mimeTypeChanged.connect(choose);
  cell.contentChanged.connect(choose);
  choose();
}

function watch(notebook) {
  const seen = new WeakSet();
  const look = () => {
    for (const cell of notebook.model?.cells ?? []) {
      if (cell.type !== "code" || seen.has(cell)) continue;
      seen.add(cell);
      colour(notebook, cell);
    }
  };
  notebook.modelContentChanged.connect(look);
  look();
}

/* Milliseconds for which we follow a linked cell. */
const FOLLOW_FOR = 60000;

/* In a notebook that has just opened, the cells above still come and grow, and push the linked one out of sight.
   So scroll to it before each frame, until the reader does anything. Select it, and let Enter through, only in sight. */
function selectInSight(notebook, cell) {
  const end = performance.now() + FOLLOW_FOR, done = new AbortController();
  let selected = notebook.activeCell;
  const isFollowed = () => !done.signal.aborted && !cell.isDisposed && [selected, cell].includes(notebook.activeCell) && performance.now() < end;
  const isInSight = () => {
    const view = notebook.node.getBoundingClientRect(), { top, height } = cell.node.getBoundingClientRect();
    return height > 0 && top > view.top - 20 && top < view.bottom - Math.min(height, view.height / 2);
  };
  const readerActs = event => {
    if (["Shift", "Control", "Alt", "Meta"].includes(event.key)) return;
    if (event.key !== "Enter" || !isFollowed() || !notebook.node.contains(event.target) || isInSight()) return done.abort();
    event.preventDefault();
    event.stopImmediatePropagation();
  };
  for (const kind of ["wheel", "keydown", "pointerdown"]) window.addEventListener(kind, readerActs, { capture: true, signal: done.signal });
  const follow = async () => {
    // JupyterLab draws further cells only while the browser is idle, and has no public way to hurry that.
    if (isFollowed() && notebook.isVisible && cell.isPlaceholder()) await notebook._runOnIdleTime?.(300);
    if (!isFollowed()) return done.abort();
    if (notebook.isVisible && !isInSight()) cell.node.scrollIntoView({ block: "start" });
    if (notebook.isVisible && selected !== cell && isInSight()) {
      notebook.activeCellIndex = notebook.widgets.indexOf(cell);
      selected = cell;
    }
    requestAnimationFrame(follow);
  };
  requestAnimationFrame(follow);
}

/* JupyterLab goes to a linked cell only when all cells above it are ready, which can take many seconds. */
function selectLinkedCells(_, { content: notebook }) {
  const scroll = notebook.setFragment.bind(notebook);
  notebook.setFragment = fragment => {
    const linked = notebook.widgets.find(cell => fragment === `#cell-id=${cell.model.id}`);
    if (linked) selectInSight(notebook, linked);
    return scroll(fragment);
  };
}

const LOST_CELL = "A cell from before the reload has ended. If it asked a question, the answer was no. Run it again to go on.";
const greetedKernels = new WeakSet();

/* A kernel asks only the page that ran the cell, so after a reload it would wait for ever. Our empty request ends
   after all cells of that page. Until then we answer no; a kernel drops an answer for which it has not asked. */
function declineLostQuestions(kernel, { Notification }) {
  if (!kernel || greetedKernels.has(kernel)) return;
  greetedKernels.add(kernel);
  const decline = () => { if (kernel.connectionStatus === "connected") kernel.sendInputReply({ status: "ok", value: "no" }, {}); };
  const timer = setInterval(decline, 1000);
  let hadLostCell = false;
  const listen = (_, { msg: { header, parent_header: request } }) => {
    if (header.msg_type === "input_request") clearInterval(timer); // this page shows that question
    hadLostCell ||= request?.msg_type === "execute_request" && request.session !== kernel.clientId;
  };
  kernel.anyMessage.connect(listen);
  kernel.requestExecute({ code: "", silent: true, stop_on_error: false }).done.catch(() => null).then(() => {
    clearInterval(timer);
    kernel.anyMessage.disconnect(listen);
    if (hadLostCell) Notification.info(LOST_CELL, { autoClose: 30000 });
  });
}

function watchKernels({ sessionContext }, apputils) {
  const greet = () => declineLostQuestions(sessionContext.session?.kernel, apputils);
  sessionContext.kernelChanged.connect(greet);
  greet();
}

/* "Run All" stops at the first error, but selects the last cell. A cell that never ran has no error name.
   In edit mode, somebody is typing into another cell and must not lose the cursor. */
function show(_, { notebook, cell, error }) {
  const index = notebook.widgets.indexOf(cell);
  if (!error?.errorName || notebook.mode === "edit" || index < 0) return;
  notebook.activeCellIndex = index;
  notebook.scrollToItem(index, "smart");
}

/* `%node NAME --file PATH` puts the file's text into a new cell. That text belongs into the cell that fetched it,
   but only if nobody has typed there meanwhile, which the kernel cannot know (`halab.desk.magics`). */
async function takeFetched(_, { notebook, cell }) {
  const reply = await cell.outputArea?.future?.done.catch(() => null);
  const fetched = reply?.content.payload?.find(one => one.halab_blank);
  if (!fetched || cell.isDisposed || cell.model.sharedModel.getSource() !== fetched.halab_blank) return;
  const below = notebook.widgets.indexOf(cell) + 1, active = notebook.activeCell;
  if (notebook.widgets[below]?.model.sharedModel.getSource() !== fetched.text) return;
  cell.model.sharedModel.setSource(fetched.text);
  notebook.model.sharedModel.deleteCell(below);
  if (notebook.widgets.includes(active)) notebook.activeCellIndex = notebook.widgets.indexOf(active);
}

/* Milliseconds from a change to its save. JupyterLab's own autosave promises no such time: it waits ten times as long
   as the last save took, including the time for which a question was open. */
const SAVE_AFTER = 3000;
const savers = new WeakMap(); // the model of a document -> its Saver

/* Shows a line at the bottom of the page, and returns its element. Clicks reach what it covers. */
const warnings = document.createElement("div");
warnings.style.cssText = "position: fixed; inset: auto 0 24px; z-index: 1000; pointer-events: none";
function warn(text) {
  const line = Object.assign(document.createElement("div"), { className: "halab-warning", textContent: text });
  line.setAttribute("role", "alert");
  line.style.cssText = "padding: 8px; background: #b71c1c; color: white; font: bold 14px var(--jp-ui-font-family); text-align: center";
  document.body.appendChild(warnings).append(line);
  return line;
}

/* Saves one document. `context.save` leaves the checkpoint alone, and asks before it overwrites a file that has changed.
   Two saves at once would take each other for such a change, so Ctrl+S and Save All wait in the same queue. */
class Saver {
  constructor(context) {
    this.context = context;
    this.plainSave = context.save.bind(context);
    this.queue = Promise.resolve();
    this.next = null; // the save that has not begun yet
    this.timer = null;
    this.writing = false;
    this.changed = false; // since the last save began
    this.paused = false; // the last save was cancelled, and its dialog must not come back at once
    this.warning = null; // shown from a save that failed until one works
    context.save = () => this.save();
    // JupyterLab opens a dialog for each save that fails, and has no public way to leave that out.
    const showError = context._handleError?.bind(context);
    context._handleError = async (...error) => this.warning && this.writing ? null : showError(...error);
    context.disposed.connect(() => this.warning?.remove());
    context.model.contentChanged.connect(() => this.saveSoon());
    context.fileChanged.connect(() => { this.paused = false; }); // it was loaded anew
  }

  saveSoon() {
    this.changed = true;
    this.timer ??= setTimeout(() => {
      this.timer = null;
      if (!this.context.isDisposed && this.context.model.dirty) this.saveUnasked();
    }, SAVE_AFTER);
  }

  cellStarts() {
    this.paused = false;
    this.saveUnasked();
  }

  saveUnasked() {
    if (!this.paused && this.context.contentsModel?.writable) this.save();
  }

  save() {
    if (!this.next) {
      this.next = this.queue = this.queue.then(() => this.write());
      this.next.catch(error => { // JupyterLab has shown why. A save that waited for this one fails with it.
        this.paused = ["ModalCancelError", "ModalDuplicateError"].includes(error?.name);
        if (!this.paused && !this.context.isDisposed) this.warnAndRetry();
        this.next = null;
        this.queue = Promise.resolve();
      });
    }
    return this.next;
  }

  warnAndRetry() {
    this.warning ??= warn(`${this.context.path} is not saved. Keep this tab open: JupyterLab tries again, and this warning goes when a save works.`);
    this.context.model.dirty = true;
    this.saveSoon();
  }

  async write() {
    const { model } = this.context;
    this.next = null;
    // Save All also saves pages that nobody edited, and halab may have rewritten them since.
    if (this.context.isDisposed || (!model.cells && !model.dirty)) return;
    this.changed = false;
    this.writing = true;
    await this.plainSave().finally(() => { this.writing = false; });
    this.warning?.remove();
    this.warning = null;
    this.paused = false;
    if (this.changed && !this.context.isDisposed) model.dirty = true; // JupyterLab forgets what was typed meanwhile
  }
}

/* The question about a changed file may open while somebody types. The next Enter must not choose "Overwrite".
   A dialog returns the focus to its default button, and has no public way to change that one. */
async function focusCancel(_, dialog) {
  await dialog.ready;
  if (!dialog.node.textContent.includes("has changed on disk")) return;
  const cancel = dialog.node.querySelector("button.jp-mod-reject");
  Object.assign(dialog, { _primary: cancel, _defaultButton: 0 });
  cancel.focus();
}

function saveWork(opener, { executionScheduled, executed }, { Dialog }) {
  opener.opened.connect(async (_, { context }) => {
    await context.ready;
    if (!savers.has(context.model)) savers.set(context.model, new Saver(context));
  });
  executionScheduled.connect((_, { notebook }) => savers.get(notebook.model)?.cellStarts());
  executed.connect((_, { notebook }) => savers.get(notebook.model)?.saveUnasked());
  Dialog.tracker.widgetAdded.connect(focusCancel);
}

/* The server rewrites the overview on the first page (`halabctl.jupyter.first_page`), but JupyterLab watches no file. */
async function followOverview(app) {
  for (const { context, isVisible } of [...app.shell.widgets("main")]) {
    if (document.hidden || !isVisible || context?.path !== "welcome.md" || !context.isReady || context.model.dirty) continue;
    const file = await app.serviceManager.contents.get(context.path, { content: false }).catch(() => null);
    if (file && file.last_modified !== context.contentsModel?.last_modified) await context.revert().catch(() => null);
  }
  setTimeout(followOverview, 2000, app);
}

/* The server knows a node's terminal by its name (`halabctl.jupyter.terminals`). */
const nodeOf = widget => /^(?:ssh|console)_(\w+)$/.exec(widget.content?.session?.name ?? "")?.[1].replaceAll("_", "-");

/* JupyterLab and the node's prompt would both give the tab other titles. */
function keepTitle(_, terminal) {
  const node = nodeOf(terminal), { title } = terminal.content;
  if (!node) return;
  const set = () => { title.label = terminal.title.label = node; };
  title.changed.connect(() => queueMicrotask(set));
  set();
}

/* The nodes' terminals share one area below the notebook, so they cover neither the task nor the live picture. */
async function openTerminal(app, command) {
  const name = command.replace("halab ", "").replace(/\W/g, "_"), open = [...app.shell.widgets("main")];
  let terminal = open.find(one => one.content?.session?.name === name);
  if (!terminal) {
    const visible = open.filter(one => one.isVisible), sibling = open.find(nodeOf), task = visible.find(one => one.context);
    terminal = await app.commands.execute("terminal:create-new", { name });
    if (sibling) app.shell.add(terminal, "main", { ref: sibling.id, mode: "tab-after" });
    else if (task) app.shell.add(terminal, "main", { ref: task.id, mode: "split-bottom" });
    const dock = terminal.parent;
    for (const one of visible) dock.selectWidget(one); // the new tab has covered one of them for a moment
    if (task && !sibling) {
      const layout = dock.saveLayout();
      resize(layout.main, terminal, dock.node.clientHeight);
      dock.restoreLayout(layout);
    }
  }
  app.shell.activateById(terminal.id);
}

/* Pixels for a tab and 21 rows: a prompt, and `crm_mon -1` with a failed action. */
const TERMINAL_HEIGHT = 385;

/* The terminal gets the room that it needs, but the task keeps nearly half of a small screen. */
function resize(area, terminal, height) {
  const share = Math.min(Math.max(TERMINAL_HEIGHT / height, 0.38), 0.56);
  if (area.children?.length === 2 && area.children[1].widgets?.includes(terminal)) area.sizes = [1 - share, share];
  else area.children?.forEach(child => resize(child, terminal, height));
}

function offerTerminals(app, tracker) {
  tracker.forEach(one => keepTitle(tracker, one));
  tracker.widgetAdded.connect(keepTitle);
  window.halabTerminal = command => openTerminal(app, command);
}

const NO_ANSWER = "JupyterLab was closed, or the machine has restarted. Your saved notebooks are safe. "
  + 'To go on, run the command that opened JupyterLab again, for example "make lab", and open the address that it prints.';

/* JupyterLab calls the returned function whenever the server does not answer. When the lab has ended, `halab lab`
   answers with status 503 and an explanation (`halabctl.jupyter.closed_page`). */
function explainOnce({ showDialog, Dialog }) {
  let told = false;
  return async (_, error) => {
    if (told) return;
    told = true;
    const body = error.response?.status === 503 ? error.message : NO_ANSWER;
    await showDialog({ title: "JupyterLab does not answer", body, buttons: [Dialog.okButton({ label: "Close" })] });
  };
}

window._JUPYTERLAB ??= {};
window._JUPYTERLAB.halab = {
  init: scope => { shared = scope; },
  get: async () => {
    const { INotebookTracker, NotebookActions } = await jupyterlab("@jupyterlab/notebook");
    const activate = (_, tracker) => {
      tracker.widgetAdded.connect((_, panel) => panel.context.ready.then(() => watch(panel.content)));
      tracker.widgetAdded.connect(selectLinkedCells);
      tracker.widgetAdded.connect((_, panel) => watchKernels(panel, apputils));
      NotebookActions.executed.connect(show);
      NotebookActions.executed.connect(takeFetched);
    };
    const { IConnectionLost } = await jupyterlab("@jupyterlab/application");
    const apputils = await jupyterlab("@jupyterlab/apputils");
    const { IDocumentWidgetOpener } = await jupyterlab("@jupyterlab/docmanager");
    const { ITerminalTracker } = await jupyterlab("@jupyterlab/terminal");
    const plugins = [
      { id: "halab:save", autoStart: true, requires: [IDocumentWidgetOpener], activate: (_, opener) => saveWork(opener, NotebookActions, apputils) },
      { id: "halab:cells", autoStart: true, requires: [INotebookTracker], activate },
      { id: "halab:overview", autoStart: true, activate: app => { followOverview(app); } },
      { id: "halab:terminal", autoStart: true, requires: [ITerminalTracker], activate: offerTerminals },
      { id: "halab:connection-lost", provides: IConnectionLost, activate: () => explainOnce(apputils) },
    ];
    return () => ({ __esModule: true, default: plugins });
  },
};
