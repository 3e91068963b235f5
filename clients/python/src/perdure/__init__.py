"""Client of the HTTP data API of Perdure, a replicated message store. Begin with Client."""

from ._client import Client, Published, Transacted
from ._durable import Action, Delivery, Durable
from ._errors import Error, NotDoneError, OutcomeUnknownError
from ._map import Change, Entry, Map
from ._message import Field, Message, Received

__all__ = [
    "Action",
    "Change",
    "Client",
    "Delivery",
    "Durable",
    "Entry",
    "Error",
    "Field",
    "Map",
    "Message",
    "NotDoneError",
    "OutcomeUnknownError",
    "Published",
    "Received",
    "Transacted",
]
