// store.js — what the page knows of the cluster: loaded once, then kept current by the
// event stream, with a poll for what has no events (leases, reachability).

import {read, readEvents, readPages, send, servicePath} from './api.js';
import {serverNow} from './format.js';
import {readResource, searchChildren, Searches} from './searches.js';
import {mayStream, watchStreaming} from './tabs.js';

const events_max = 2000; // kept for the list of recent events
const history_span = 1000; // indexes before the first load whose events are requested
const poll_ms = 2000;
const poll_soon_ms = 400;
const poll_hidden_ms = 15000;
// The lists of a large cluster are costly, and while all is well only their leases and counts age.
const large_nodes = 100;
const large_lists_ms = 60000;
const large_children = 1000; // with more, the list of problems can be costly
const large_problems_ms = 10000;
const retry_min_ms = 1000;
const retry_max_ms = 10000;
const workload_topics = new Set(['child', 'service', 'rollout']);
const placements = new Set(['assigned', 'unassigned', 'removed']);

const pollInterval = () => document.hidden ? poll_hidden_ms : poll_ms;

export class Store extends EventTarget {
  children = new Map(); // only those that some search has found
  searches = new Searches({
    search: searchChildren,
    changed:
        () => {
          this.children = this.searches.children();
          this.#changed('children');
        },
    failed: (why) => this.#searchFailed(why),
  });
  resources = new Searches({
    search: readResource,
    changed: () => this.#changed('resources'),
    failed: (why) => this.#searchFailed(why),
  });
  services = new Map();
  missingService = ''; // the selected workload, if the server does not have it
  nodes = [];
  cluster = null;
  problems = {items: [], omitted: 0}; // as GET /v1/problems has them, or with an `error`
  events = []; // newest first
  heardAt = 0; // when the server last responded to a poll
  loaded = false; // the first full load is done
  leaderless = false; // the last read had to be served without a leader
  leaderlessSince = 0;
  connection = {state: 'connecting', since: Date.now(), retryAt: 0, why: ''};

  #index = 0; // the last event seen, or the index of the last load
  #loadedIndex = 0; // events up to here are history
  #source = null;
  #timers = {};
  #retryMs = retry_min_ms;
  #loading = null;
  #changes = new Set();
  #polledIndex = 0;
  #pollDue = 0;
  #listsDue = 0; // before this, a poll leaves out the nodes
  #problemsDue = 0; // likewise for the problems
  #selectedService = '';
  #servicesStale = true; // the next poll reads them
  #polling = false;
  #pollAgain = false;
  #gone = false; // the last stream could not be resumed

  // The server does not respond, so all that is known here may be out of date.
  get away() {
    return this.connection.state === 'reconnecting';
  }

  // How many children the cluster has, how many of them should run, and how many do.
  get totals() {
    return this.searches.result('totals');
  }

  // What a token's scope must cover. For a workload that is not loaded, `application` is assumed.
  workload(name, application) {
    return this.services.get(name) ?? this.children.get(name) ?? {spec: {name, application}};
  }

  start() {
    this.searches.watch('totals', {kind: 'keyless', limit: 1});
    this.#reload();
    this.#pollLater(poll_ms);
    watchStreaming(() => {
      if (this.#source) this.#openStream();
      if (!document.hidden) this.#pollLater(0);
    });
  }

  // Try again at once rather than when the wait is over.
  retryNow() {
    if (this.connection.state === 'live') return;
    clearTimeout(this.#timers.retry);
    this.#reload();
  }

  // Read again soon what an action has just changed; the stream usually says it first.
  touchNodes(delayMs = 50) {
    this.#listsDue = 0;
    this.#pollLater(delayMs);
  }

  // ---- what has changed, reported to listeners at most every 60 ms

  #changed(what) {
    this.#changes.add(what);
    this.#timers.notify ??= setTimeout(() => {
      this.#timers.notify = null;
      const detail = this.#changes;
      this.#changes = new Set();
      this.dispatchEvent(new CustomEvent('change', {detail}));
    }, 60);
  }

  #connectionIs(state, why = '', retryMs = 0) {
    const since = this.connection.state === state ? this.connection.since : Date.now();
    this.connection = {state, since, why, retryAt: retryMs ? Date.now() + retryMs : 0};
    this.#changed('connection');
  }

  // ---- loading

  #refreshSearches() {
    this.searches.refresh();
    this.resources.refresh();
  }

  #searchFailed(why) {
    if (!this.away) this.#failed(why);
  }

  // A full reload: at the start, and when the stream cannot be resumed. One at a time.
  #reload() {
    this.#loading ??= this.#load().finally(() => {
      this.#loading = null;
    });
    return this.#loading;
  }

  async #load() {
    try {
      this.#servicesStale = true;
      const index = await this.#poll();
      this.#refreshSearches();
      this.#loadedIndex = index;
      const first = !this.loaded;
      this.loaded = true;
      this.#changed('children');
      if (first || this.#index < index)
        this.#index = Math.max(0, first ? index - history_span : index);
      if (!this.#source) this.#openStream();
    } catch (error) {
      this.#failed(error.message);
    }
  }

  #leaderlessIs(leaderless) {
    if (leaderless && !this.leaderless) this.leaderlessSince = serverNow();
    this.leaderless = leaderless;
  }

  // ---- the poll

  // Polls after `delayMs`, or earlier when that was requested already; one poll at a time.
  #pollLater(delayMs) {
    if (this.#polling) {
      this.#pollAgain = true;
      return;
    }
    const due = Date.now() + delayMs;
    if (this.#timers.poll && this.#pollDue <= due) return;
    clearTimeout(this.#timers.poll);
    this.#pollDue = due;
    this.#timers.poll = setTimeout(() => this.#pollNow(), delayMs);
  }

  async #pollNow() {
    this.#timers.poll = null;
    this.#polling = true;
    this.#pollAgain = false;
    try {
      if (!this.away) await this.#poll();
    } catch (error) {
      if (error.status === 0) this.#failed(error.message);
    }
    this.#polling = false;
    this.#pollLater(this.#pollAgain ? poll_soon_ms : pollInterval());
  }

  // Returns the index from which events are needed to keep its results current.
  async #poll() {
    const cluster = await read('v1/cluster', {timeoutMs: 5000});
    this.heardAt = serverNow();
    const known = this.cluster?.cluster_id;
    this.cluster = cluster.body;
    // Another cluster at the same address: nothing that is known here holds for it.
    if (known && cluster.body.cluster_id && known !== cluster.body.cluster_id) location.reload();
    this.#leaderlessIs(cluster.stale || !cluster.body.leader?.id);
    if (this.#listsAreDue()) await this.#loadLists();
    // Without a stream the services and children are read again whenever the state has moved on.
    const moved = cluster.index > this.#polledIndex;
    this.#polledIndex = cluster.index;
    const offline = this.connection.state !== 'live';
    if (this.#servicesStale || (moved && offline)) await this.#loadServices();
    if (Date.now() >= this.#problemsDue) await this.#loadProblems();
    this.#changed('cluster');
    if (this.loaded && moved && offline) this.#refreshSearches();
    return cluster.index;
  }

  #listsAreDue() {
    return this.nodes.length <= large_nodes || Date.now() >= this.#listsDue ||
        this.connection.state !== 'live' ||
        this.nodes.some((node) => node.state === 'silent' || node.state === 'draining');
  }

  async #loadLists() {
    this.#listsDue = Date.now() + large_lists_ms; // first: an event may come during the read
    try {
      const nodes = [];
      await readPages('v1/nodes', (items) => nodes.push(...items));
      this.nodes = nodes;
    } catch (error) {
      this.#listsDue = 0;
      throw error;
    }
  }

  async #loadProblems() {
    try {
      this.problems = (await read('v1/problems?severity=info', {timeoutMs: 5000})).body;
    } catch (error) {
      if (error.status === 0) throw error;
      this.problems = {items: [], omitted: 0, error: error.message};
    }
    const large = this.totals?.children > large_children || this.nodes.length > large_nodes;
    this.#problemsDue = large ? Date.now() + large_problems_ms : 0;
  }

  // The list omits workloads without a count, so the selected one is read by its name.
  selectService(name) {
    this.#selectedService = name;
    this.#servicesStale = true;
    this.#pollLater(0);
  }

  async #loadServices() {
    this.#servicesStale = false; // first: an event may come during the read
    try {
      const services = [];
      await readPages('v1/services', (items) => services.push(...items));
      const selected = this.#selectedService;
      if (selected && !services.some(({name}) => name === selected)) {
        await read(servicePath(selected)).then(({body}) => services.push(body), (error) => {
          if (error.status !== 403 && error.status !== 404) throw error;
        });
      }
      this.services = new Map(services.map((service) => [service.name, service]));
      this.missingService = this.services.has(selected) ? '' : selected;
    } catch (error) {
      this.#servicesStale = true;
      throw error;
    }
  }

  // ---- the event stream

  // A tab that may not stream reads the events that there are, and asks again after a while.
  async #openStream() {
    const follow = mayStream();
    this.#closeStream();
    const source = new AbortController();
    this.#source = source;
    const late = setTimeout(() => source.abort(), 8000); // a server that may be behind takes 5 s
    let status = 0;
    try {
      const response = await send(`v1/events?after=${this.#index}&follow=${follow}`,
          {headers: {Accept: 'text/event-stream'}, signal: source.signal});
      clearTimeout(late);
      status = response.status;
      if (response.ok) {
        this.#retryMs = retry_min_ms;
        if (this.connection.state !== 'live' || this.#gone) {
          this.#connectionIs('live');
          this.#changed('rollouts');
          this.#refreshSearches();
        }
        this.#gone = false;
        await readEvents(response, (message) => this.#receive(message));
      }
    } catch {
      status = 0;
    }
    if (this.#source !== source) return;
    if (!follow && status === 200) {
      this.#timers.events = setTimeout(() => this.#openStream(), pollInterval());
      return;
    }
    this.#closeStream();
    this.#streamLost(status);
  }

  #closeStream() {
    clearTimeout(this.#timers.events);
    this.#source?.abort();
    this.#source = null;
  }

  #streamLost(status) {
    if (status === 410 && this.#index < this.#loadedIndex) {
      this.#index = this.#loadedIndex; // older events are gone; resume from the last load
      this.#openStream();
    } else if ((status === 410 || status === 409) && !this.#gone) { // 409: recovered from a copy
      this.#gone = true; // reload once; if that does not help, back off
      this.#reload();
    } else {
      this.#failed(status === 0 ? 'this server cannot be reached' : 'the event stream ended');
    }
  }

  #failed(why) {
    this.#closeStream();
    this.#connectionIs('reconnecting', why, this.#retryMs);
    clearTimeout(this.#timers.retry);
    this.#timers.retry = setTimeout(() => this.#retry(), this.#retryMs);
    this.#retryMs = Math.min(retry_max_ms, this.#retryMs * 1.6);
  }

  async #retry() {
    if (!this.loaded) {
      await this.#reload();
      return;
    }
    try {
      await this.#poll();
      this.#openStream();
    } catch (error) {
      this.#failed(error.message);
    }
  }

  #receive(message) {
    let event;
    try {
      event = JSON.parse(message.data);
    } catch {
      return;
    }
    if (typeof event.index !== 'number') return;
    // One command may cause several events; only the last of them carries the index as its id.
    this.#index = Math.max(this.#index, Number(message.id) || 0);
    this.#record(event);
    if (event.index <= this.#loadedIndex) return;
    if (this.#mayChangeServices(event)) {
      this.#servicesStale = true;
      this.#pollLater(poll_soon_ms);
    }
    // A rollout can change the release of a child without an event of that child.
    if (workload_topics.has(event.topic)) this.#refreshSearches();
    else this.resources.refresh();
    if (event.topic === 'rollout') this.#changed('rollouts');
    else if (event.topic === 'name') this.#pollLater(150);
    else if (!workload_topics.has(event.topic)) this.touchNodes(150);
    if (placements.has(event.type) && this.#listsAreDue())
      this.#pollLater(poll_soon_ms); // the nodes' counts have changed
  }

  #record(event) {
    // A rollout sends one for each step, and its card shows all that they say.
    if (event.topic === 'rollout' && event.type === 'progress') return;
    this.events.unshift(event);
    if (this.events.length > events_max) this.events.length = events_max;
    this.#changed('events');
  }

  // A child that is not on the screen may be a replica.
  #mayChangeServices({topic, name}) {
    if (topic === 'service' || name === this.#selectedService) return true;
    if (this.services.size === 0) return false;
    if (topic !== 'child') return topic === 'rollout' || topic === 'node';
    return !this.children.has(name) || Boolean(this.children.get(name).spec.service);
  }
}
