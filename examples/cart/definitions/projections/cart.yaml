# The content of every cart, and its price in each currency. It uses only schema version 3 of ItemAdded,
# to which Cairn upcasts older events.
name: cart
schemas: {ItemAdded: 3}
match: {category: cart, types: [ItemAdded, ItemRemoved]}
init: {items: {}}
when:
  ItemAdded: >-
    {'items': {event.data.sku: {
      'quantity': event.data.quantity + state.items[?event.data.sku].?quantity.orValue(0),
      'cents': {event.data.price.currency:
        event.data.quantity * event.data.price.cents
        + state.items[?event.data.sku].?cents[?event.data.price.currency].orValue(0)}}}}
  ItemRemoved: "{'items': {event.data.sku: null}}"
