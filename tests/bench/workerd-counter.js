// The counter of counter.c as a Durable Object. Each path is a counter of its own. workerd holds a
// response back until the write before it is on disk.
export class Counter {
  constructor(context) {
    this.values = context.storage.kv;
    this.total = this.values.get('total') ?? 0;
  }

  async fetch(request) {
    const amount = await request.json();
    this.total += amount;
    this.values.put('total', this.total);
    return Response.json(this.total);
  }
}

export default {
  fetch(request, env) {
    return env.COUNTERS.getByName(new URL(request.url).pathname).fetch(request);
  },
};
